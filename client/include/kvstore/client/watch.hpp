// Argument and result types for Client::watch().
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include <kvstore/client/types.hpp>

namespace kvstore::client {

struct WatchOptions {
  std::string key;     // watch only this key; if empty, `prefix` is used
  std::string prefix;  // empty: every key
  // The first revision to deliver; 0 means new changes only.  If the revision does not exist yet,
  // the watch waits for it.
  uint64_t from_revision = 0;
  bool with_prev = false;    // also deliver the previous item
  bool with_origin = false;  // also deliver the time and the user
  // How long to keep reconnecting after data was last received, at least 1 ms.  By default there is
  // no limit.  ClientOptions::timeout applies instead until a call of the client has succeeded.
  std::chrono::milliseconds reconnect_timeout = std::chrono::milliseconds::max();
  // Switch servers if nothing is received for this long, at least 1 ms.  A shorter
  // ClientOptions::timeout has the same effect.  The watch asks for heartbeats accordingly.
  std::chrono::milliseconds idle_timeout{45'000};
  // Called periodically with the revision up to which all changes have been delivered.
  std::function<void(uint64_t revision)> on_progress;
  // If false, the watch fails with kUnreachable and the code "disconnected" when a connection that
  // has delivered data ends.  It does not wait out an outage either.
  bool reconnects = true;
  // Gets false when the watch loses the cluster, and true whenever it is known to follow it.
  std::function<void(bool is_connected)> on_connection{};
  bool with_large_values = true;  // if false, values above 1 MiB are omitted
};

enum class ChangeKind { kPut, kDelete };

struct Change {
  ChangeKind kind = ChangeKind::kPut;
  uint64_t revision = 0;
  Item item;                 // only the key for a delete
  std::optional<Item> prev;  // with_prev: the replaced item, without a value above 1 MiB
  bool more = false;         // further changes of the same revision follow

  // These are set with with_origin, except for changes from before feature level 7.
  uint64_t time_ms = 0;  // Unix time on the leader; may decrease between revisions; 0: unknown
  std::string user{};    // empty: no known user, or the user has been deleted
  uint64_t user_id = 0;  // never reused; 0: no known user
  bool expired = false;  // the key was deleted because its lease or TTL ended
};

// Receives one change.  Return false to end the watch.
using ChangeSink = std::function<bool(const Change& change)>;

struct WatchEnd {
  // All changes up to this revision were delivered.  Resume from revision + 1.
  uint64_t revision = 0;
  uint64_t connections = 0;  // number of connection attempts
};

}  // namespace kvstore::client
