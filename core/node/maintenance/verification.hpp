// Verifies the data of all members in the background, and finds a member whose data differs.
//
// A *pass* covers the whole state in small parts, so that no view stays open for long.  For each
// part, the leader appends a Checkpoint and collects the hashes.  Reading a part also checks its
// checksums, and a member that finds damage leaves the pass; see DamageControl.
//
// A snapshot copies the faults of its source.  So a member that may have installed one outvotes
// no other until it has taken part in a pass in which all voters agreed.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "node/context.hpp"
#include "node/maintenance/state_hashes.hpp"
#include "node/requests/forwarder.hpp"
#include "node/requests/proposer.hpp"

namespace kvstore::node {

// Asks a member for the hash of a part.
inline constexpr const char* kPartHashVerb = "verify.hash";
// Tells a member that has hashed all parts how the pass has ended.
inline constexpr const char* kPassResultVerb = "verify.result";

class Verification {
 public:
  // `stop` is called if a majority has other data than this member.
  Verification(Context& ctx, Proposer& proposer, Forwarder& forwarder,
               std::function<void(const Status&)> stop);

  void tick(uint64_t now_ms);
  void on_part_hash(const kv::StateHash& hash);
  void on_hash_failed(uint64_t index) { hashes_.skip_to(index); }
  // Call it at the start.  A difference that was found before is checked again soon.
  void resume();
  void on_state_replaced();
  void part_hash(ControlPtr control);
  void take_result(ControlPtr control);
  void cancel(const std::string& message);

 private:
  struct Member {
    std::string hash;                         // of the current part
    std::optional<kv::Checkpoint> next_part;  // where that part has ended
    uint64_t differs_at = 0;                  // an index at which its hash was disputed; 0: none
    bool may_be_copy = false;
  };
  struct Pass {
    raft::Term term;
    std::optional<kv::Checkpoint> part;           // none: all are done
    std::map<raft::NodeId, Member> members = {};  // that have hashed every part so far
    uint64_t first_index = 0;                     // of its checkpoints
    uint64_t index = 0;                           // of the current one
    uint64_t deadline_ms = 0;                     // for its hashes
    std::vector<raft::NodeId> unanswered = {};    // to be asked again
    size_t outstanding = 0;                       // the proposal, or responses
    bool has_open_dispute = false;                // a difference that this pass cannot settle
  };
  using PassPtr = std::shared_ptr<Pass>;

  bool responds(raft::NodeId member) const;
  bool would_risk_quorum() const;
  void begin_pass();
  void ask(raft::NodeId member, const char* verb, std::string arguments,
           Completion<ControlOutcome>::Fn done);
  void ask_members(const PassPtr& pass, const ProposalOutcome& checkpoint);
  void ask_for_hash(const PassPtr& pass, raft::NodeId id);
  void drop_silent_members();
  void choose_next_part();
  void end_part();
  void end_pass();

  Context& ctx_;
  Proposer& proposer_;
  Forwarder& forwarder_;
  const std::function<void(const Status&)> stop_;

  StateHashes hashes_;
  raft::Index copied_at_ = ctx_.raft().log().base().index;  // 0: no copy, or a confirmed one
  PassPtr pass_;                                            // null except on the leader
  uint64_t next_pass_ms_;
  uint64_t next_part_ms_ = 0;
};

}  // namespace kvstore::node
