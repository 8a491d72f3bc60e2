// The current context, and the open connections whose other side has presented a certificate.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "host/tls/context.hpp"
#include "host/tls/service.hpp"

namespace kvstore::host::tls {

// Connections with the same chain form a group, so that each chain is verified once.  No chain is
// verified while the lock is held.
//
// Concurrency: [any-thread].
class Registry {
 public:
  class Entry;

 private:
  using Key = std::pair<Side, std::string>;  // the chain as DER
  struct Group {
    std::string principal;
    int64_t valid_until = 0;
    uint64_t generation = 0;  // of the context that gave valid_until
    std::set<Entry*> entries;
  };
  using Groups = std::map<Key, Group>;

 public:
  // One connection.  Its descriptor must stay open as long as this object exists.
  class Entry {
   public:
    Entry(Registry* registry, int fd) : registry_(registry), fd_(fd) {}
    Entry(const Entry&) = delete;
    ~Entry();

    // Registers the connection, once, with a positive verdict of `context`.  Returns false and does
    // nothing if that context is no longer the current one.
    bool add(const Context& context, Side side, const std::string& chain, const Verdict& verdict);
    // Returns true if the registry has shut the socket down.
    bool is_ended() const { return ended_.load(std::memory_order_relaxed); }

   private:
    friend class Registry;
    Registry* const registry_;
    const int fd_;
    bool added_ = false;
    Groups::iterator group_;
    std::atomic<bool> ended_{false};
  };

  std::shared_ptr<const Context> context() const;
  void set_context(std::shared_ptr<const Context> context);

  // Ends the connections whose chain has expired or does not verify in the current context.
  void end_invalid(int64_t now);
  // The newest generation that all open connections satisfy.  It follows that of context().
  uint64_t enforced_generation() const { return enforced_generation_.load(); }
  // Verifies the chains of the connected peers in a context that is not in use yet.
  std::vector<PeerCertificate> judge_peers(const Context& candidate) const;

 private:
  mutable std::mutex mutex_;
  std::shared_ptr<const Context> context_;
  Groups groups_;
  std::atomic<uint64_t> enforced_generation_{0};
};

}  // namespace kvstore::host::tls
