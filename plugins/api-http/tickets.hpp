// Tickets for snapshot downloads. A browser cannot add Authorization to a download.
#pragma once

#include <cstdint>
#include <deque>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

namespace kvstore::http {

// A ticket is a random name for the credential that obtained it. It has no rights of its own: the
// engine checks that credential when the ticket is used, so a revocation also ends its tickets.
// A certificate cannot be checked again, so its tickets end when the TLS files are reloaded.
//
// Concurrency: [any-thread]. `now_ms` is on a monotonic clock.
class Tickets {
 public:
  static constexpr uint64_t kTtlMs = 60'000;
  static constexpr size_t kTicketsMax = 256;

  // As in kvs_call.
  struct Holder {
    std::string principal, credential;
    uint64_t tls_generation = 0;  // of the files that vouch for the principal; 0: not needed
    uint64_t group = 0;           // of the keyspace that the ticket is for
  };

  // Returns a new ticket. At the limit, it replaces the oldest one of the holder who has most.
  std::string issue(Holder holder, uint64_t now_ms);
  // Ends the ticket and returns its holder. Returns nothing if it is unknown, used or expired.
  std::optional<Holder> redeem(std::string_view ticket, uint64_t now_ms);

 private:
  struct Entry {
    std::string ticket;
    uint64_t expires_ms;
    Holder holder;
  };
  void make_room();
  void expire(uint64_t now_ms);

  std::mutex mutex_;
  std::deque<Entry> entries_;  // the oldest first
};

}  // namespace kvstore::http
