// The members of a FaultCluster, changed while it runs as an operator would change them.
#pragma once

#include <optional>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "faults/fault_cluster.hpp"

namespace kvstore::test {

// Follows which nodes vote.  Each change returns what it did; "" when there was nothing to change
// or the cluster refused it.  A change whose outcome is unknown is repeated by settle().
class Roster {
 public:
  Roster(FaultCluster& cluster, uint64_t seed);

  std::string remove();
  // Adds a node that was removed, as a voter or a learner.
  std::string add();
  // The disk of a healthy node is lost, and its member removed.
  std::string lose();
  std::string demote();
  std::string promote();
  std::string transfer();

  // Whether the voters outside `harmed` form a majority, whatever the outcome of pending changes.
  bool has_majority(const std::set<size_t>& harmed) const;
  bool all_vote() const;
  // For a cluster without faults.  Completes pending changes; removed nodes get an empty disk,
  // maybe the other engine, and wait to be added.
  void settle();
  // settle(), and every node votes.
  void restore();

 private:
  enum class Role { kVoter, kLearner, kOut };
  struct Member {
    Role role = Role::kVoter;  // current or last requested role
    bool open = false;         // the outcome of the last change is unknown
    bool lost = false;         // it cannot take part any more
    bool emptied = false;      // since it was removed
  };

  // Returns a client of the leader: a node that was removed would hold a request until its
  // deadline.
  client::Client operator_client();
  std::optional<size_t> pick(Role role, size_t min = 1);
  // Whether the change was made or may be made yet.
  bool set_role(size_t i, Role role);
  std::string change(const std::string& what, std::optional<size_t> i, Role role);
  void empty(size_t i);

  FaultCluster& cluster_;
  std::mt19937_64 random_;
  std::vector<Member> members_;
};

}  // namespace kvstore::test
