// The elections and the changes of members that this node has seen since it started.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <string>

#include "node/context.hpp"

namespace kvstore::node {

class RecentEvents {
 public:
  static constexpr size_t kEventsMax = 100;  // the oldest is dropped

  explicit RecentEvents(const Context& ctx);

  // The verb event.list.
  void list(ControlPtr control) const;

  void on_role_changed();
  void on_configuration_changed();
  void on_connection(raft::NodeId peer, bool is_connected);

 private:
  struct Event {
    uint64_t time_ms = 0;
    raft::Term term;
    std::string type;
    std::string node;
  };
  struct Member {
    std::string name;
    std::string role;
    bool is_disconnected = false;
  };

  void add(std::string type, std::string node);

  const Context& ctx_;
  std::deque<Event> events_;  // the newest first
  std::map<raft::NodeId, Member> members_;
  std::string leader_;  // empty: none
  raft::Term leader_term_;
};

}  // namespace kvstore::node
