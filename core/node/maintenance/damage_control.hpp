// Decides what a member does about damage in its own files.  core/runtime/repair/README.md has the
// rules.  The member keeps running, unless a healthy majority can replace it.
//
// A failed read is only a suspicion.  A *check* reads everything again.  If that finds damage in
// the log, the applied entries are dropped.  If it finds damage in the state, a *mend* copies the
// state, and takes the unreadable pairs from the other members.  A check follows each attempt.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "node/context.hpp"
#include "node/maintenance/log_compactor.hpp"
#include "node/requests/forwarder.hpp"
#include "node/requests/router.hpp"

namespace kvstore::node {

// Asks a member for pairs from the view that it keeps for a mend.  Without a table, it only extends
// the life of that view.
inline constexpr const char* kMendReadVerb = "mend.read";
// Tells the leader, again and again, what is wrong with a member, so that the status shows it.
inline constexpr const char* kMendReportVerb = "mend.report";

class DamageControl {
 public:
  // `stop` is called if this member must not go on.
  DamageControl(Context& ctx, Router& router, Forwarder& forwarder, HeldCalls& held,
                LogCompactor& log, std::function<void(const Status&)> stop)
      : ctx_(ctx),
        router_(router),
        forwarder_(forwarder),
        held_(held),
        log_(log),
        stop_(std::move(stop)) {}

  void tick(uint64_t now_ms);
  // Returns true if a mend has kept this member from applying entries for too long to lead.
  bool is_long_mend() const;
  // These are as in Node.
  void on_failed_read(const Status& why);
  void on_findings(const Findings& found);
  void on_apply_blocked(uint64_t index, const Status& why);
  void on_mended(const Status& outcome);
  void on_lost_files(const std::string& problem);
  void on_state_replaced();
  void on_state_diverged();
  // The two verbs.
  void read(ControlPtr control);
  void take_report(ControlPtr control);

 private:
  // What the other members report about their health.
  struct Others {
    std::vector<raft::NodeId> reachable;       // the healthy ones first
    std::vector<raft::NodeId> healthy_voters;  // ready, and without damage
    bool is_one_mending = false;
  };

  void ask_others();
  void decide(const Others& others);
  void begin_mend(const std::vector<raft::NodeId>& sources);
  void continue_mend(uint64_t now_ms);
  void abandon_mend(const Status& why);
  void fetch(raft::NodeId member, const RunRequest& request, RunCompletion done);
  void propose(const kv::Checkpoint& checkpoint);
  void report(const std::string& outlook);
  void pause();
  void tell_leader(uint64_t now_ms);

  Context& ctx_;
  Router& router_;
  Forwarder& forwarder_;
  HeldCalls& held_;
  LogCompactor& log_;
  const std::function<void(const Status&)> stop_;

  bool is_suspected_ = false;  // since the last check began
  bool is_busy_ = false;       // a check or ask_others() is in progress
  uint64_t blocked_at_ = 0;    // an entry that needs a damaged pair; no later one is applied
  bool has_diverged_ = false;  // the applied entries would give a new member another state
  Findings found_;
  std::string outlook_;    // as last reported
  uint32_t attempts_ = 0;  // against the present damage
  uint32_t pauses_ = 0;    // in a row; each is twice as long
  uint64_t next_ms_ = 0;
  uint64_t mend_token_ = 0;
  uint64_t mend_begun_ms_ = 0;
  uint64_t mend_deadline_ms_ = 0;  // for its checkpoint
  std::vector<raft::NodeId> mend_sources_;
  std::string saved_damage_, saved_problem_;
  std::string told_;  // to the leader
  uint64_t told_ms_ = 0;
  std::map<std::string, uint64_t> heard_ms_;  // for each of Integrity::of_others
};

}  // namespace kvstore::node
