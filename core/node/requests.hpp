// The request types of a node. Each request completes exactly once through `done`. That may happen
// on any thread, but never inside the call that submitted it.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "base/assert.hpp"
#include "base/status.hpp"
#include "kv/commands/validate.hpp"
#include "kv/types.hpp"
#include "raft/types.hpp"

namespace kvstore::node {

// Whether a request that failed may have taken effect.
enum class Committed : uint8_t { kNo = 0, kYes = 1, kUnknown = 2 };

struct ProposalOutcome {
  Code code = Code::kOk;  // OK: applied, see `result`
  std::string message;
  Committed committed = Committed::kNo;
  raft::LogId at;
  kv::CommandResult result;
  uint64_t apply_ns = 0;  // the time to apply its batch; 0 if another node did that

  Status status() const { return {code, message, result.reason}; }
};

// Returns true if the entry is committed, but damage has kept this node from applying it.
inline bool has_met_damage(const ProposalOutcome& outcome) {
  return outcome.at.index != raft::Index{} &&
         (outcome.result.code == Code::kCorrupt || outcome.result.code == Code::kIndeterminate);
}

struct ReadOutcome {
  Code code = Code::kOk;  // OK: the applied state may now serve the read
  std::string message;
  Reason reason = Reason::kNone;
  raft::LogId at;
};

struct ControlOutcome {
  Code code = Code::kOk;
  std::string message;
  std::string json;
};

// A completion callback that must be called exactly once.
template <typename Outcome>
class Completion {
 public:
  using Fn = std::function<void(Outcome&&)>;

  Completion() = default;
  explicit Completion(Fn fn) : fn_(std::move(fn)) {}
  Completion(Completion&& other) noexcept : fn_(std::exchange(other.fn_, nullptr)) {}
  Completion& operator=(Completion&& other) noexcept {
    KVS_ASSERT(!fn_);
    fn_ = std::exchange(other.fn_, nullptr);
    return *this;
  }
  ~Completion() { KVS_ASSERT(!fn_); }  // otherwise a request was leaked

  explicit operator bool() const { return static_cast<bool>(fn_); }
  // Discards the callback of a request that was never accepted. The caller reports the error.
  void drop() { fn_ = nullptr; }
  void operator()(Outcome&& outcome) {
    KVS_ASSERT(fn_);
    Fn fn = std::exchange(fn_, nullptr);
    fn(std::move(outcome));
  }

 private:
  Fn fn_;
};

// A command to be committed and applied.
struct Proposal {
  std::string command;                      // kv::encode_command, time not yet stamped
  uint32_t level = kv::kFeatureLevelFloor;  // see classify()
  uint64_t copies = 0;                      // likewise
  uint64_t deadline_ms = 0;
  bool may_forward = true;  // false if already forwarded, or the client disabled forwarding
  Completion<ProposalOutcome> done;

  // Notes what the leader must know of the command, so that no retry has to decode it.
  void classify(const kv::Command& decoded) {
    level = kv::required_level(decoded);
    copies = kv::count_copies(decoded);
  }

  void fail(Code code, std::string message, Committed committed) {
    ProposalOutcome outcome;
    outcome.code = code;
    outcome.message = std::move(message);
    outcome.committed = committed;
    done(std::move(outcome));
  }
};
using ProposalPtr = std::unique_ptr<Proposal>;

// A proposal whose entry is committed and is being applied. The apply thread completes it with the
// result, or the node does so at its deadline, whichever comes first.
// Concurrency: [any-thread].
class CommittedProposal {
 public:
  explicit CommittedProposal(ProposalPtr proposal) : proposal_(std::move(proposal)) {}

  uint64_t deadline_ms() const { return proposal_->deadline_ms; }
  void finish(ProposalOutcome&& outcome) {
    if (!ended_.exchange(true)) proposal_->done(std::move(outcome));
  }
  // The entry is committed, but whether it had an effect is not known here.
  void fail_unknown(std::string message) {
    ProposalOutcome outcome;
    outcome.code = Code::kIndeterminate;
    outcome.message = std::move(message);
    outcome.committed = Committed::kUnknown;
    finish(std::move(outcome));
  }

 private:
  std::atomic<bool> ended_{false};
  const ProposalPtr proposal_;
};
using CommittedPtr = std::shared_ptr<CommittedProposal>;

enum class Consistency : uint8_t {
  kLinearizable,  // sees every write acknowledged before the read arrived
  kLease,         // the same, relying on the leader lease; falls back to kLinearizable
  kStale,         // the local state, at most max_staleness_ms old
};

// A request to wait until the local applied state may serve a read.
struct Read {
  Consistency consistency = Consistency::kLinearizable;
  uint64_t max_staleness_ms = 0;  // kStale: must see writes acknowledged this long ago; 0: no limit
  uint64_t min_revision = 0;      // the state must reach this revision; 0: none
  uint64_t deadline_ms = 0;
  bool may_forward = true;
  Completion<ReadOutcome> done;
  uint64_t limited_user = 0;  // has only a share of the waits for min_revision; 0: none
  bool is_for_rules =
      false;  // it only checks a credential, for which a host-only node's copy will do

  void fail(Code code, std::string message, Reason reason = Reason::kNone) {
    ReadOutcome outcome;
    outcome.code = code;
    outcome.message = std::move(message);
    outcome.reason = reason;
    done(std::move(outcome));
  }
};
using ReadPtr = std::unique_ptr<Read>;

// An administrative call (core/abi/VERBS.md).
struct Control {
  std::string verb;
  std::string json;
  uint64_t deadline_ms = 0;
  bool may_forward = true;
  kv::auth::Caller caller;
  bool from_node = false;  // a node asks for itself, so the access rules do not apply
  Completion<ControlOutcome> done;

  void finish(Code code, std::string message, std::string json_out = {}) {
    done(ControlOutcome{code, std::move(message), std::move(json_out)});
  }
  void fail(const Status& why) {
    finish(why.code(), why.message(), std::string(reason_json(why.reason())));
  }
};
using ControlPtr = std::unique_ptr<Control>;

// The member that serves a request that a node creates.
enum class Addressee : uint8_t {
  kMember,   // the member that it is given to: it is never forwarded
  kCluster,  // the leader if necessary, and without the access rules: see Control::from_node
};

inline ControlPtr own_request(Addressee to, std::string verb, std::string json,
                              uint64_t deadline_ms, Completion<ControlOutcome>::Fn done) {
  auto control = std::make_unique<Control>();
  control->verb = std::move(verb);
  control->json = std::move(json);
  control->deadline_ms = deadline_ms;
  control->may_forward = control->from_node = to == Addressee::kCluster;
  control->done = Completion<ControlOutcome>(std::move(done));
  return control;
}

}  // namespace kvstore::node
