// Tracks the sessions and addresses of dialled peers. A transport event is valid only for the
// newest session of a dialled peer (kvs_peer_event.session in kvstore/abi/transport.h).
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <string>

namespace kvstore::node::runtime {

class PeerSessions {  // [any-thread]
 public:
  void dialed(uint64_t peer) {
    std::lock_guard lock(mutex_);
    newest_.emplace(peer, 0);
  }
  void forget(uint64_t peer) {
    std::lock_guard lock(mutex_);
    newest_.erase(peer);
    reached_.erase(peer);
  }
  // Records a dialled peer's advertised address. address_of() returns it while connected.
  void set_address(uint64_t peer, const std::string& address) {
    std::lock_guard lock(mutex_);
    reached_[peer].address = address;
  }
  void set_connected(uint64_t peer, bool connected) {
    std::lock_guard lock(mutex_);
    reached_[peer].connected = connected;
  }
  std::string address_of(uint64_t peer) const {
    std::lock_guard lock(mutex_);
    auto it = reached_.find(peer);
    return it != reached_.end() && it->second.connected ? it->second.address : "";
  }
  // False for a peer that is not dialled and for a session that a newer one replaced.
  bool is_current(uint64_t peer, uint64_t session) {
    std::lock_guard lock(mutex_);
    auto it = newest_.find(peer);
    if (it == newest_.end() || session < it->second) return false;
    it->second = session;
    return true;
  }

 private:
  struct Reached {
    std::string address;
    bool connected = false;
  };
  mutable std::mutex mutex_;
  std::map<uint64_t, uint64_t> newest_;
  std::map<uint64_t, Reached> reached_;
};

}  // namespace kvstore::node::runtime
