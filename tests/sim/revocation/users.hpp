// 32 clients: each account has two writers, a reader and a watcher.
//
// They also take the place of the engine, and check each request against the rules of the node that
// receives it.
#pragma once

#include <deque>
#include <memory>
#include <optional>

#include "kv/watch/watch_hub.hpp"
#include "sim/revocation/administrator.hpp"
#include "sim/run.hpp"

namespace kvstore::sim::revocation {

class Users {
 public:
  Users(Checker* checker, Oracle* oracle, const Administrator* administrator, RunResult* result);

  void start(uint64_t pause_max_us);
  void stop() { stopped_ = true; }
  // Returns true once all clients have stopped.
  bool idle() const { return active_ == 0; }

 private:
  struct Client final : kv::WatchListener {
    void on_changes(std::span<const kv::ChangeView> changes, uint64_t revision) override;
    void on_progress(uint64_t) override {}
    void on_end(const Status&, uint64_t) override { has_ended = true; }

    Users* users = nullptr;
    size_t number = 0;
    kv::auth::Caller caller;  // anonymous until it logs in
    uint64_t requests = 0;
    std::optional<kv::Txn> retry;  // a write whose outcome is unknown
    // Its watch.
    std::unique_ptr<kv::WatchHub> hub;
    SimNode* node = nullptr;
    uint64_t life = 0;
    size_t area = 0;
    bool has_ended = false;
  };

  void schedule(Client* client);
  void act(Client* client);
  void log_in(Client* client, const kv::auth::Rules& rules);
  // Ends the client's request.
  void complete(Client* client, Code code);

  kv::Txn make_txn(Client* client);
  void write(Client* client, SimNode* node);
  void use_lease(Client* client, SimNode* node);
  void read(Client* client, SimNode* node);
  void watch(Client* client, SimNode* node);
  uint64_t recent_lease() { return last_lease_ - world_.below(std::min<uint64_t>(last_lease_, 3)); }

  Checker& checker_;
  SimCluster& cluster_;
  World& world_;
  Oracle& oracle_;
  const Administrator& administrator_;
  RunResult& result_;
  std::deque<Client> clients_;
  uint64_t pause_max_us_ = 0;
  uint64_t last_lease_ = 1;
  uint64_t last_write_ = 0;
  size_t active_ = 0;
  bool stopped_ = false;
};

}  // namespace kvstore::sim::revocation
