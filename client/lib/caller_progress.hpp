// The retry state of one call.
#pragma once

#include "caller.hpp"
#include "pending_attempts.hpp"

namespace kvstore::client {

inline constexpr std::chrono::milliseconds kBackoffFirst{50};
inline constexpr std::chrono::milliseconds kBackoffLast{500};

struct Caller::Progress {
  Deadline deadline;
  std::chrono::milliseconds backoff = kBackoffFirst;
  std::chrono::milliseconds pause_max{0};  // after this round
  size_t servers_left = 0;                 // in this round
  bool any_connected = false;              // in this round, to a server of the right cluster
  bool any_other_cluster = false;
  int hops = 0;
  std::string refusing_node;        // the last one that did not host the keyspace
  std::vector<size_t> redirects;    // of the last attempt, as indexes of connections
  std::vector<size_t> nearest;      // the order for ReadFrom::kNearest; otherwise empty
  uint64_t revision = 0;            // the latest revision known before the first attempt
  std::optional<Error> last_error;  // from the last server that responded
  std::vector<std::pair<std::string, std::string>>
      notes;                           // the failure of each server in this round
  std::optional<Error> unknown;        // set if a write was sent and its outcome is unknown
  std::optional<Response> incomplete;  // the fullest or else the last partial response
  std::optional<Result<Response>> result;

  bool is_persistent = false;  // waits out refusals
  bool seeks_leader = false;
  bool keeps_connection = false;  // the last failure was not the server's
  bool spares_time = false;       // for a further attempt, even at the last server of a round
  int64_t slow_connects = 0;
  size_t token_changes = 0;
  uint64_t moves = 0;            // the latest ClusterPin::moves() that this call has acted on
  bool accepts_standby = false;  // its search has found no primary, and it needs none
  bool lacks_primary = false;    // it has dropped the response of a standby
  std::optional<Error> refusal;  // of a proxy or another program, in this round
  std::vector<Error> absences;   // of the servers in this round whose site lacks the keyspace
  std::optional<Error> foreign;  // the last success that was not kvstore's

  bool overlaps = false;  // a late attempt continues beside the next one
  Clock::duration share{}, patience{};
  PendingAttempts pending;
  bool is_draining = false;  // no attempt starts until the pending ones have ended

  // The next server gets this fraction of the remaining time.  The first may be only slow.
  int64_t shares() const {
    return static_cast<int64_t>(notes.empty() ? std::min<size_t>(servers_left, 2) : servers_left);
  }

  // Returns true if no server of this round has the keyspace.
  bool lacks_keyspace(bool waits_for_unreachable) const {
    if (absences.empty() || any_connected || refusal || !pending.empty()) return false;
    return absences.size() >= notes.size() || (!waits_for_unreachable && Clock::now() < deadline);
  }

  void note(const std::string& url, std::string text) {
    std::erase_if(notes, [&](const auto& old) { return old.first == url; });
    notes.emplace_back(url, std::move(text));
  }
};

}  // namespace kvstore::client
