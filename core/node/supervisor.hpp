// The interface between a Raft group and the code that decides who its members are.
//
// A Node runs one group, and does not know which keyspace that is.  It reports events to its
// supervisor, and asks it for what depends on the cluster as a whole.  The supervisor adds its
// verbs to the Router, and acts through Node::parts().  core/controller has the implementations.
// The methods of this base class do nothing.  A tick() must call Dialer::tick().
//
// Concurrency: runs on the executor of its Node.  Never locks or blocks.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include <nlohmann/json_fwd.hpp>

#include "base/function_ref.hpp"
#include "node/membership.hpp"
#include "node/requests.hpp"
#include "wire/handshake.hpp"

namespace kvstore::node {

struct MissingLeader {
  std::string check;  // name of the failing health check
  std::string why;    // includes the remedy; empty if there is a leader
};

class Supervisor {
 public:
  virtual ~Supervisor() = default;

  // ---- Events

  // Each tick calls the first before it expires the waiting requests, and the second afterwards.
  virtual void begin_tick(uint64_t /*now_ms*/) {}
  virtual void tick(uint64_t /*now_ms*/) {}
  // Provisional ids are not reported.
  enum class Connection : uint8_t { kOpened, kClosed, kWritable };
  virtual void on_connection(raft::NodeId /*peer*/, Connection /*event*/) {}
  virtual void on_handshake(const wire::Handshake& /*handshake*/) {}
  virtual void on_configuration_changed() {}
  // Context::applied() has changed, by entries or a snapshot.  No read has seen the change yet.
  virtual void on_state_changed() {}
  // Raft knows that more entries are applied, so it has room for proposals.
  virtual void on_applied() {}
  // Returns true if the supervisor had requested this snapshot, and not Raft.
  virtual bool on_snapshot_sent(raft::NodeId /*peer*/, Code /*code*/, raft::LogId /*last*/) {
    return false;
  }
  virtual void on_removed() {}
  // The turn ends.  A removed node fails its waiting requests next.
  virtual void on_flushed() {}
  // Must fail the requests that the supervisor holds.
  virtual void fail_all(Code /*code*/, const std::string& /*message*/) {}

  // ---- Decisions

  // Returns a reason to refuse requests.  A leader that has one also steps down.
  virtual Status check_serving() const { return {}; }
  // This node has no cluster, and has received data from this one.  Returns true if it has joined.
  virtual bool join(const wire::ClusterId& /*cluster*/) { return false; }
  // Returns false if this node can only join an existing group.
  virtual bool may_found() const { return true; }
  // Returns true if a voter will join that the configuration does not have yet.
  virtual bool awaits_voter() const { return false; }
  // Adds the addresses to dial besides those of the members, under their provisional ids.  It may
  // also remove members.
  virtual void add_addresses(std::map<raft::NodeId, std::string>* /*wanted*/) const {}

  // ---- Health and status

  // Reports further health checks.  An empty `problem` passes.
  using Report =
      FunctionRef<void(const std::string& check, const std::string& problem, bool is_required)>;
  virtual void check_health(Report /*report*/) const {}
  // Explains why this node has no cluster yet.
  virtual MissingLeader missing_cluster() const { return {}; }
  // Parts of the messages of health checks.
  struct Advice {
    std::string removed;      // for a node that has left the group
    std::string reverted;     // how to rebuild a node that has lost entries
    std::string silent;       // for a member that is connected, but does not respond
    std::string lost_quorum;  // the guide to follow
  };
  virtual Advice advice() const { return {}; }
  // Returns true if a stand-in has announced that this member is damaged.
  virtual bool awaits_repair(raft::NodeId /*member*/) const { return false; }
  // Returns true if a node without data runs in place of this member, and needs a rebuild.
  virtual bool runs_empty(raft::NodeId /*member*/) const { return false; }
  // Returns why a connected member does not take part yet, or "".
  virtual std::string delay_of(const MemberInfo& /*member*/) const { return {}; }
  // The address that cluster.status shows.
  virtual std::string address_of(const MemberInfo& member) const { return member.address; }
  // Adds fields to the response of cluster.status.
  virtual void describe(nlohmann::ordered_json* /*status*/) const {}
};

}  // namespace kvstore::node
