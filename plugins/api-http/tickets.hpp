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
//
// Concurrency: [any-thread]. `now_ms` is on a monotonic clock.
class Tickets {
 public:
  static constexpr uint64_t kTtlMs = 60'000;
  static constexpr size_t kTicketsMax = 256;

  // As in kvs_call.
  struct Holder {
    std::string principal, credential;
  };

  // Returns a new ticket. At the limit, it replaces the oldest one.
  std::string issue(Holder holder, uint64_t now_ms);
  // Ends the ticket and returns its holder. Returns nothing if it is unknown, used or expired.
  std::optional<Holder> redeem(std::string_view ticket, uint64_t now_ms);

 private:
  struct Entry {
    std::string ticket;
    uint64_t expires_ms;
    Holder holder;
  };
  void expire(uint64_t now_ms);

  std::mutex mutex_;
  std::deque<Entry> entries_;  // the oldest first
};

}  // namespace kvstore::http
