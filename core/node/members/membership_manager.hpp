// Serializes membership changes on the leader, and tracks callers that wait for a node's new role.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <vector>

#include "node/membership.hpp"
#include "node/requests.hpp"
#include "raft/raft_node.hpp"

namespace kvstore::node {

// Why a node is not participating in the cluster; empty if there is no problem.
struct Obstacle {
  std::string reason;
  bool lasting = false;  // waiting does not help

  explicit operator bool() const { return !reason.empty(); }
};

// Control verbs and handshakes enqueue edits. pump() proposes the next edit when no change is in
// progress. All state here is volatile; committed changes are in the configuration. If leadership
// is lost, the caller gets INDETERMINATE and may retry.
class MembershipManager {
 public:
  static constexpr size_t kQueueMax = 64;

  // Modifies copies of the membership and the configuration. An edit that returns BUSY is retried.
  // Any other error cancels it.
  using Edit = std::function<Status(Membership*, raft::Configuration*)>;
  using Done = std::function<void(const Status&)>;
  using Step = std::function<void(raft::Event)>;

  ~MembershipManager();

  // Calls `done` when the edit is committed, rejected or lost. BUSY if the queue is full. At
  // `deadline_ms`, the result is TIMEOUT if the edit is still queued, or INDETERMINATE if it has
  // been proposed.
  void enqueue(Edit edit, uint64_t deadline_ms, Done done);

  // Finishes the current edit and starts the next. Call after every event.
  void pump(const raft::RaftNode& raft, const Membership& membership, uint64_t now_ms,
            const Step& step);
  // Handles the result of the proposal made by pump().
  void on_proposed(const raft::ProposeResult& result);

  // A request that waits until the named node has its role and participates. It also completes at
  // the deadline, or once waiting is pointless. CONFLICT if the node is a member but does not
  // participate.
  struct RoleWait {
    std::string name;
    bool learner_is_enough = false;
    uint64_t deadline_ms = 0;
    ControlPtr control;
    // An obstacle does not end the wait before this time, because the change may have removed it.
    uint64_t grace_until_ms = 0;
  };
  void wait_for_role(RoleWait wait) { role_waits_.push_back(std::move(wait)); }
  using Obstacles = std::function<Obstacle(const std::string& name)>;
  void check_role_waits(const raft::RaftNode& raft, const Membership& membership, uint64_t now_ms,
                        const Obstacles& obstacle_of);

  void fail_all(Code code, const std::string& message);

  // Set in the tokens of membership proposals, to distinguish them from other proposals.
  static constexpr uint64_t kTokenBit = uint64_t{1} << 63;

 private:
  struct Change {
    Edit edit;
    uint64_t deadline_ms = UINT64_MAX;
    Done done;  // empty if already called at the deadline
  };
  void end_late(uint64_t now_ms);
  void finish_current(const Status& status);

  std::deque<Change> queue_;
  bool active_ = false;
  Change current_;
  raft::LogId current_id_;
  bool appended_ = false;
  std::vector<RoleWait> role_waits_;
};

// Returns the response of cluster.add. Its state is that of role_of(), or "pending".
std::string role_json(const raft::RaftNode& raft, const Membership& membership,
                      const std::string& name, const Obstacle& obstacle);

}  // namespace kvstore::node
