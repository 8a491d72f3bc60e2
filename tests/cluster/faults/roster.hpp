// Changes the membership of a running FaultCluster, as an operator would.
#pragma once

#include <optional>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "faults/fault_cluster.hpp"

namespace kvstore::test {

// Tracks the role of each node. A change returns its description, or "" if there was nothing to
// change or the cluster rejected it. settle() retries changes whose outcome is unknown.
class Roster {
 public:
  Roster(FaultCluster& cluster, uint64_t seed);

  std::string remove();
  // Adds a node that was removed, as a voter or a learner.
  std::string add();
  // Simulates the loss of a healthy node's disk and removes the member.
  std::string lose();
  std::string demote();
  std::string promote();
  std::string transfer();

  // Whether the voters outside `harmed` form a majority, whatever the outcome of pending changes.
  bool has_majority(const std::set<size_t>& harmed) const;
  bool all_vote() const;
  // Requires a healed cluster.  Completes pending changes; removed nodes get an empty disk, maybe
  // the other engine, and wait to be added.
  void settle();
  // Calls settle() and makes every node a voter.
  void restore();

 private:
  enum class Role { kVoter, kLearner, kOut };
  struct Member {
    Role role = Role::kVoter;  // current or last requested role
    bool open = false;         // the outcome of the last change is unknown
    bool lost = false;         // can no longer participate
    bool emptied = false;      // disk wiped since its removal
  };

  // Returns a client of the leader: a node that was removed would hold a request until its
  // deadline.
  client::Client operator_client();
  std::optional<size_t> pick(Role role, size_t min = 1);
  // Returns true if the change was applied or may still be applied.
  bool set_role(size_t i, Role role);
  std::string change(const std::string& what, std::optional<size_t> i, Role role);
  void empty(size_t i);

  FaultCluster& cluster_;
  std::mt19937_64 random_;
  std::vector<Member> members_;
};

}  // namespace kvstore::test
