// Tells the other members which sessions this node has extended, so that a client can fail over.
//
// Sessions are not in the log.  A member gets each change once, and all of them again after it has
// reconnected, because it may have restarted.
#pragma once

#include <cstdint>
#include <map>

#include "node/auth/session_store.hpp"
#include "node/context.hpp"
#include "node/requests/forwarder.hpp"

namespace kvstore::node {

inline constexpr const char* kSessionsVerb = "auth.sessions";

class SessionSharing {
 public:
  SessionSharing(Context& ctx, Forwarder& forwarder) : ctx_(ctx), forwarder_(forwarder) {}

  // Without a store, nothing is shared.
  void set_store(SessionStore* store) { store_ = store; }

  void tick(uint64_t now_ms);
  void on_connected(raft::NodeId peer) { members_.erase(peer.value); }
  // The verb kSessionsVerb.
  void receive(ControlPtr control);

 private:
  struct Progress {
    uint64_t acknowledged = 0;  // a position in the store
    uint64_t next_ms = 0;       // nothing is sent before this time
  };

  void send(raft::NodeId member, SessionStore::Changes changes, uint64_t deadline_ms);

  Context& ctx_;
  Forwarder& forwarder_;
  SessionStore* store_ = nullptr;
  std::map<uint64_t, Progress> members_;  // by Raft id
};

}  // namespace kvstore::node
