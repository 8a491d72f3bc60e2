// The verbs that read and change the catalog.  The leader of `default` serves them.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "controller/keyspaces/keyspace_survey.hpp"
#include "controller/keyspaces/local_replicas.hpp"
#include "controller/keyspaces/placement.hpp"
#include "controller/keyspaces/recovery_plan.hpp"
#include "node/context.hpp"
#include "node/members/peer_directory.hpp"
#include "node/requests/leader_check.hpp"
#include "node/requests/proposer.hpp"

namespace kvstore::node {

class KeyspaceVerbs {
 public:
  KeyspaceVerbs(const Context& ctx, const AppliedCatalog& catalog, const PeerDirectory& peers,
                const LocalReplicas& local, Proposer& proposer, LeaderCheck& leader,
                Forwarder& forwarder, HeldCalls& held)
      : ctx_(ctx),
        catalog_(catalog),
        peers_(peers),
        local_(local),
        proposer_(proposer),
        leader_(leader),
        forwarder_(forwarder),
        held_(held) {}

  // The verbs keyspace.*, in README.md.
  void create(ControlPtr control);
  void update(ControlPtr control);
  void remove(ControlPtr control);
  void recover(ControlPtr control);
  void move(ControlPtr control);
  void rebalance(ControlPtr control);
  void list(ControlPtr control);
  void get(ControlPtr control);
  void follow(ControlPtr control);
  // The verbs cluster.replace and cluster.drain.
  void replace(ControlPtr control);
  void drain(ControlPtr control);
  // kReplicaRemovedVerb.
  void drop_removed(ControlPtr control);

  // Confirms the leadership and asks the members.  Fails the call instead if that takes too long.
  void survey(ControlPtr control, std::function<void(ControlPtr, const Survey&)> respond,
              uint64_t timeout_ms = kSurveyTimeoutMs, const std::string& backup_of = "");
  // Tries once to make a change that no client has asked for.  `edit` may run several times.
  void change_automatically(std::function<void(Placement*)> edit);
  // Repeats the surveys of the requests that wait for the members.
  void tick();

 private:
  using Edit = std::function<Status(Placement*)>;
  // `version` is that of the catalog which has the change.
  // `moves` is the response of the verbs that move replicas.
  using Changed = std::function<void(ControlPtr, uint64_t version, const std::string& moves)>;
  // Returns an error if a keyspace may still serve that the catalog of this version lacks.
  using StopCheck = std::function<Status(const Survey&, uint64_t version)>;
  // A request that waits until the members have followed its creation or deletion.
  struct Wait {
    uint64_t call;  // in held_
    std::string name;
    bool creates;
    uint64_t version;
    uint64_t until_ms;
    StopCheck has_stopped;  // null after a creation, and once it has passed
  };
  struct Deletion {
    std::string name;
    bool if_empty;
    uint64_t patient_until_ms;  // until then, it waits for members that do not respond
  };
  // A node's own keyspace.list, which waits until the keyspaces have followed a change of the
  // rules.
  struct Listing {
    uint64_t rules_revision;
    uint64_t until_ms;
  };

  void try_listing(ControlPtr control, const Listing& listing);
  void change(ControlPtr control, Edit edit, Changed changed);
  void propose(ControlPtr control, const Edit& edit, const Changed& changed);
  // Takes a survey first, so that it starts no move that can never end.
  void plan_moves(ControlPtr control, const Status& arguments, const Edit& plan);
  void try_deletion(ControlPtr control, const Deletion& deletion);
  void remove_if_empty(ControlPtr control, const Deletion& deletion, const Survey& found,
                       const Changed& deleted);
  void start_recovery(ControlPtr control, const RecoveryRequest& request, bool is_dry_run,
                      const Survey& found);
  Changed await_members(const std::string& name, StopCheck has_stopped = nullptr);
  void check(Wait wait);
  Placement placement_of(Catalog* catalog) const;

  const Context& ctx_;
  const AppliedCatalog& catalog_;
  const PeerDirectory& peers_;
  const LocalReplicas& local_;
  Proposer& proposer_;
  LeaderCheck& leader_;
  Forwarder& forwarder_;
  HeldCalls& held_;

  std::vector<Wait> waits_;                 // between two surveys
  std::map<uint64_t, Deletion> deletions_;  // likewise, for try_deletion(); by number in held_
  std::map<uint64_t, Listing> listings_;    // likewise, for try_listing()
};

}  // namespace kvstore::node
