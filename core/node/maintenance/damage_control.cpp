#include "node/maintenance/damage_control.hpp"

#include <algorithm>
#include <memory>
#include <utility>

#include <kvstore/sdk/text/json.hpp>

#include <fmt/format.h>

#include "base/log.hpp"
#include "kv/commands/command_codec.hpp"
#include "kv/repair/damaged_reads.hpp"
#include "node/arguments.hpp"
#include "node/json_bytes.hpp"
#include "node/status/status_report.hpp"

namespace kvstore::node {
namespace {

constexpr uint64_t kFirstPauseMs = 500;
constexpr uint64_t kPauseMsMax = 3'600'000;
constexpr uint64_t kHealthTimeoutMs = 1'000;
constexpr uint64_t kMendStepTimeoutMs = 10'000;
constexpr uint64_t kLeadingMendMsMax = 1'000;
constexpr uint64_t kReportIntervalMs = 1'000;
// After this many, a healthy majority replaces the member instead.
constexpr uint32_t kAttemptsMax = 3;
// Whatever has removed the files may be about to remove those of the other members too.
constexpr uint64_t kLostFilesPauseMs = 2'000;

constexpr const char* kLostFilesAdvice =
    ". It accepts no writes. Stop it, but save a snapshot first unless another member has the data";

bool has_damage(const Findings& found) {
  return !found.state.empty() || !found.log.empty();
}

}  // namespace

// ---- Events

void DamageControl::on_failed_read(const Status& why) {
  // A host-only node has only a copy, which others do not depend on.
  if (ctx_.ports().repair == nullptr || ctx_.is_host_only()) return stop_(why);
  if (std::exchange(is_suspected_, true) || has_damage(found_)) return;
  KVS_LOG(kWarn, "repair", "a read has failed, so the files are read again: {}", why.message());
}

void DamageControl::on_findings(const Findings& found) {
  is_busy_ = false;
  if (blocked_at_ != 0 || !ctx_.integrity().lost_files.empty()) return;
  found_ = found;
  if (!has_damage(found)) {
    const bool was_damaged = !std::exchange(ctx_.integrity().damage, {}).empty();
    KVS_LOG(kInfo, "repair", "{}", was_damaged ? "the damage is gone" : "the files are intact");
    outlook_.clear();
    attempts_ = 0;
    if (was_damaged) pauses_ = 0;
    // A lone member may have diverged before its start.
    if (std::exchange(has_diverged_, false) || (was_damaged && ctx_.is_alone()))
      log_.drop_applied();
    return pause();
  }
  if (found.state.empty() && attempts_ < kAttemptsMax) {
    report("dropping the entries that the state has");
    ++attempts_;
    log_.drop_applied();
    return pause();
  }
  ask_others();
}

void DamageControl::on_apply_blocked(uint64_t index, const Status& why) {
  if (!ctx_.options().repairs || ctx_.applied().feature_level < kv::kMendLevel) return stop_(why);
  blocked_at_ = index;
  found_ = {.state = why.message()};
  next_ms_ = pauses_ = attempts_ = 0;
}

void DamageControl::on_mended(const Status& outcome) {
  const uint64_t token = std::exchange(mend_token_, 0);
  ctx_.integrity().is_mending = false;
  if (!outcome.ok()) {
    if (outcome.code() == Code::kNoSpace) attempts_ = 0;  // a replacement needs that room too
    // Each other member has then failed to read the same pair of the same state.
    if (blocked_at_ != 0 && outcome.code() == Code::kCorrupt &&
        mend_sources_.size() + 1 == ctx_.raft().configuration().members.size())
      propose({.mend_token = token, .void_index = blocked_at_});
    report("its repair has failed, and will be repeated: " + outcome.message());
    return pause();
  }
  KVS_LOG(kInfo, "repair", "replaced the state by an intact copy");
  blocked_at_ = 0;
  is_suspected_ = true;
  next_ms_ = 0;
}

void DamageControl::on_lost_files(const std::string& problem) {
  std::string& known = ctx_.integrity().lost_files;
  if (problem.empty()) {
    if (!known.empty()) stop_(corrupt("its files had vanished, but they are back"));
    return;
  }
  if (!known.empty()) return;
  known = kLostFiles + problem + kLostFilesAdvice;
  KVS_LOG(kError, "repair", "{}", known);
  next_ms_ = ctx_.now_ms() + kLostFilesPauseMs;
}

void DamageControl::on_state_replaced() {
  blocked_at_ = 0;
  if (mend_token_ != 0) abandon_mend({Code::kCancelled, "a snapshot has replaced the state"});
  next_ms_ = 0;
}

// Without peers, the log may have the last good copy of a key, so it stays while the damage does.
void DamageControl::on_state_diverged() {
  has_diverged_ = ctx_.is_alone();
  is_suspected_ = true;
  if (!has_diverged_) log_.drop_applied();
}

// ---- Deciding

void DamageControl::tick(uint64_t now_ms) {
  RepairPort* const port = ctx_.ports().repair;
  const Integrity& integrity = ctx_.integrity();
  tell_leader(now_ms);
  if (port == nullptr) return;
  if (saved_damage_ != integrity.damage || saved_problem_ != integrity.problem)
    port->save(saved_damage_ = integrity.damage, saved_problem_ = integrity.problem);
  if (!ctx_.is_alone() && std::exchange(has_diverged_, false)) log_.drop_applied();
  if (mend_token_ != 0) return continue_mend(now_ms);
  if (is_busy_ || now_ms < next_ms_ || ctx_.draining() || ctx_.installing()) return;
  if (blocked_at_ != 0 || !integrity.lost_files.empty()) return ask_others();
  if (!std::exchange(is_suspected_, false) && integrity.damage.empty()) {
    pauses_ = 0;
    return;
  }
  is_busy_ = true;
  port->check();
}

void DamageControl::pause() {
  const uint64_t interval_ms = ctx_.options().verify_interval_ms;
  const uint64_t limit_ms =
      std::clamp(interval_ms == 0 ? kPauseMsMax : interval_ms, kFirstPauseMs, kPauseMsMax);
  next_ms_ = ctx_.now_ms() + std::min(kFirstPauseMs << std::min(pauses_++, 16U), limit_ms);
}

void DamageControl::report(const std::string& outlook) {
  const std::string damage = found_.state.empty() ? "its log is damaged (" + found_.log
                                                  : "its state is damaged (" + found_.state;
  ctx_.integrity().damage = damage + "); " + outlook;
  if (std::exchange(outlook_, outlook) != outlook)
    KVS_LOG(kError, "repair", "{}", ctx_.integrity().damage);
}

void DamageControl::tell_leader(uint64_t now_ms) {
  std::erase_if(ctx_.integrity().of_others, [&](const auto& one) {
    return one.second.empty() || now_ms > heard_ms_[one.first] + 3 * kReportIntervalMs;
  });
  const std::string& problem = ctx_.integrity().worst();
  const bool is_due =
      problem != told_ || (!told_.empty() && now_ms >= told_ms_ + kReportIntervalMs);
  if (!is_due || ctx_.leads() || !ctx_.raft().leader()) return;
  told_ = problem;
  told_ms_ = now_ms;
  const nlohmann::json report{{"node_id", ctx_.identity().name}, {"problem", problem}};
  forwarder_.ask_member(ctx_.raft().leader(),
                        own_request(Addressee::kMember, kMendReportVerb, text_of(report),
                                    now_ms + kHealthTimeoutMs, [](ControlOutcome&&) {}));
}

void DamageControl::take_report(ControlPtr control) {
  Arguments report(control->json);
  const std::string name = report.text("node_id").value_or("");
  if (ctx_.membership().find_name(name) != nullptr) {
    ctx_.integrity().of_others[name] = report.text("problem").value_or("");
    heard_ms_[name] = ctx_.now_ms();
  }
  control->finish(Code::kOk, {}, "{}");
}

void DamageControl::ask_others() {
  is_busy_ = true;
  const auto others = std::make_shared<Others>();
  const auto outstanding = std::make_shared<size_t>(1);
  const auto count_down = [this, others, outstanding] {
    if (--*outstanding != 0 || ctx_.failed()) return;
    is_busy_ = false;
    decide(*others);
  };
  for (const raft::Member& member : std::vector(ctx_.raft().configuration().members)) {
    if (member.id == ctx_.identity().id) continue;
    const auto on_response = [others, member, count_down](ControlOutcome&& outcome) {
      auto health = sdk::parse_json<nlohmann::json>(outcome.json);
      if (!health.is_object() || !health["checks"].is_object()) return count_down();
      const auto has = [&health](const char* check) { return health["checks"].contains(check); };
      const bool is_healthy = outcome.code == Code::kOk && !has("damage") && !has("integrity");
      std::vector<raft::NodeId>& reachable = others->reachable;
      reachable.insert(is_healthy ? reachable.begin() : reachable.end(), member.id);
      if (is_healthy && member.voter) others->healthy_voters.push_back(member.id);
      others->is_one_mending = others->is_one_mending || has("repair");
      count_down();
    };
    ++*outstanding;
    forwarder_.ask_member(member.id, own_request(Addressee::kMember, kMemberHealthVerb, {},
                                                 ctx_.now_ms() + kHealthTimeoutMs, on_response));
  }
  count_down();
}

void DamageControl::decide(const Others& others) {
  const bool is_replaceable = others.healthy_voters.size() >= ctx_.raft().configuration().quorum();
  next_ms_ = ctx_.now_ms() + 2 * kFirstPauseMs;
  if (ctx_.draining()) return;
  // A damaged leader could not bring a member that lags up to date.
  if (ctx_.leads() && !ctx_.raft().transferring() && !others.healthy_voters.empty() &&
      (is_replaceable || ctx_.integrity().lost_files.empty()))
    ctx_.step(raft::TransferLeadership{others.healthy_voters.front()});
  if (const std::string& lost = ctx_.integrity().lost_files; !lost.empty()) {
    if (is_replaceable && ctx_.options().may_stop_for_lost_files())
      stop_(corrupt(lost.substr(0, lost.rfind(kLostFilesAdvice))));
    return;
  }
  const bool can_mend = !found_.state.empty() && ctx_.applied().feature_level >= kv::kMendLevel;
  if (!ctx_.options().repairs) {
    report("integrity.mode does not allow its repair");
  } else if (!found_.obstacle.empty()) {
    report(found_.obstacle);
  } else if (is_replaceable && (!can_mend || attempts_ >= kAttemptsMax)) {
    report("the other members replace it");
    return stop_(
        {Code::kCorrupt, found_.state.empty() ? found_.log : found_.state, Reason::kUnfit});
  } else if (!can_mend || (others.reachable.empty() && !ctx_.is_alone())) {
    report("its repair waits for other members");
    // They may be starting.  Checking again would be wasted work.
    if (others.reachable.empty() && !ctx_.is_alone()) pauses_ = std::min(pauses_, 3U);
  } else if (others.is_one_mending || !ctx_.raft().leader()) {
    return report("its repair waits for its turn");
  } else {
    return begin_mend(others.reachable);
  }
  pause();
}

// ---- Mending

bool DamageControl::is_long_mend() const {
  return mend_token_ != 0 && ctx_.now_ms() > mend_begun_ms_ + kLeadingMendMsMax;
}

void DamageControl::begin_mend(const std::vector<raft::NodeId>& sources) {
  report("it is being repaired");
  ++attempts_;
  ctx_.integrity().is_mending = true;
  const uint64_t token = first_number(ctx_.identity().id.value, ctx_.ports().clock) | 1;
  mend_token_ = token;
  mend_sources_ = sources;
  mend_begun_ms_ = ctx_.now_ms();
  mend_deadline_ms_ = ctx_.now_ms() + kMendStepTimeoutMs;
  std::vector<RunFetcher> fetchers;
  for (const raft::NodeId member : sources) {
    fetchers.emplace_back([this, member](RunRequest request, RunCompletion done) {
      ctx_.ports().executor->post([=, this] { fetch(member, request, done); });
    });
  }
  ctx_.ports().repair->expect_mend(token, std::move(fetchers));
  propose({.mend_token = token});
}

// If it is lost, the next attempt follows.
void DamageControl::propose(const kv::Checkpoint& checkpoint) {
  std::vector<ProposalPtr> proposals;
  Proposal& proposal = *proposals.emplace_back(std::make_unique<Proposal>());
  proposal.command = kv::encode_command(checkpoint);
  proposal.level = kv::kMendLevel;
  proposal.deadline_ms = ctx_.now_ms() + kMendStepTimeoutMs;
  proposal.done = Completion<ProposalOutcome>([](ProposalOutcome&&) {});
  router_.submit(std::move(proposals));
}

void DamageControl::continue_mend(uint64_t now_ms) {
  if (now_ms < mend_deadline_ms_) return;
  mend_deadline_ms_ = now_ms + kMendStepTimeoutMs;
  const std::string token_only = text_of(nlohmann::json{{"token", mend_token_}});
  for (const raft::NodeId member : mend_sources_) {
    forwarder_.ask_member(member, own_request(Addressee::kMember, kMendReadVerb, token_only,
                                              mend_deadline_ms_, [](ControlOutcome&&) {}));
  }
  abandon_mend({Code::kTimeout, "the members did not agree on a common state in time"});
}

// Does nothing once the copy has begun.
void DamageControl::abandon_mend(const Status& why) {
  if (ctx_.ports().repair->cancel_mend()) on_mended(why);
}

void DamageControl::fetch(raft::NodeId member, const RunRequest& request, RunCompletion done) {
  if (ctx_.failed() || ctx_.draining())
    return done(Status(Code::kCancelled, "the node is stopping"));
  const auto on_response = [done = std::move(done)](ControlOutcome&& outcome) {
    if (outcome.code != Code::kOk)
      return done(
          Status(outcome.code == Code::kBusy ? Code::kBusy : Code::kUnreachable, outcome.message));
    const std::optional<std::string> run = Arguments(outcome.json).bytes("run");
    done(run ? kv::PairRun::decode(*run) : corrupt("it is damaged there too"));
  };
  const nlohmann::json arguments{{"token", mend_token_},
                                 {"index", request.index},
                                 {"table", request.table},
                                 {"lower_base64", sdk::base64_encode(request.lower)}};
  forwarder_.ask_member(member, own_request(Addressee::kMember, kMendReadVerb, text_of(arguments),
                                            ctx_.now_ms() + kMendStepTimeoutMs, on_response));
}

// A response without a run means that the view is damaged there.
void DamageControl::read(ControlPtr control) {
  Arguments arguments(control->json);
  const uint64_t token = arguments.number("token").value_or(0);
  const uint64_t table = arguments.number("table").value_or(kv::kTableCount);
  const RunRequest request{arguments.number("index").value_or(0), static_cast<uint32_t>(table),
                           arguments.bytes("lower").value_or("")};
  if (Status s = arguments.first_error(); !s.ok()) return control->fail(s);
  RepairPort* const port = ctx_.ports().repair;
  if (port == nullptr) return control->finish(Code::kUnsupported, "this node keeps no views");
  port->keep_view(token);
  if (table >= kv::kTableCount) return control->finish(Code::kOk, {}, "{}");
  // A port may drop the completion when the node stops, and a held call then fails.
  const uint64_t number = held_.hold(std::move(control));
  port->read_run(token, request, [this, number](Result<kv::PairRun> run) {
    const std::string json =
        run ? text_of(nlohmann::json{{"run_base64", sdk::base64_encode(run->encode())}}) : "{}";
    const Status status = kv::is_damage(run.status()) ? Status() : run.status();
    ctx_.ports().executor->post([this, number, json, status] {
      if (ControlPtr call = held_.take(number)) call->finish(status.code(), status.message(), json);
    });
  });
}

}  // namespace kvstore::node
