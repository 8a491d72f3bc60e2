// Changes the access rules as root, with the real verbs, and tells the oracle what each one means.
#pragma once

#include <functional>
#include <string>

#include "node/auth/verbs.hpp"
#include "sim/revocation/oracle.hpp"

namespace kvstore::sim::revocation {

// Submits a command to a running node.  `done` runs as a separate step of the simulation.
inline constexpr uint64_t kRequestTimeoutMs = 400;
void submit(World* world, SimNode* node, const kv::Command& command, const kv::auth::Caller& caller,
            std::function<void(const node::ProposalOutcome&)> done);

class Administrator {
 public:
  Administrator(Checker* checker, Oracle* oracle)
      : checker_(*checker),
        cluster_(checker->cluster()),
        world_(cluster_.world),
        oracle_(*oracle) {}

  // Creates all users and roles, and makes root the cluster's caller.  Returns false on failure.
  bool set_up();
  // Starts a random change through this running node.
  void change(SimNode* node);
  // The newest revision of the rules that was acknowledged.
  uint64_t acknowledged() const { return acknowledged_; }

 private:
  struct Verb {
    const char* name;
    std::string json;
  };

  // These edit the policy and return the verb with the same effect.
  Verb random_edit(Policy* policy);
  Verb set_access(Policy* policy, size_t role, size_t area, uint8_t access);
  Verb create_user(Policy* policy, size_t account);
  Verb edit_user(Policy* policy, size_t account);
  kv::auth::Change run(const kv::auth::Rules& rules, const Verb& verb) const;
  node::auth::VerbInputs inputs() const;

  Checker& checker_;
  SimCluster& cluster_;
  World& world_;
  Oracle& oracle_;
  uint64_t serial_ = 1;  // for incarnations, sessions and service keys
  uint64_t acknowledged_ = 0;
};

}  // namespace kvstore::sim::revocation
