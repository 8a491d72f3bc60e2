#include "node/maintenance/verification.hpp"

#include <algorithm>
#include <tuple>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "base/log.hpp"
#include "node/arguments.hpp"
#include "node/json_bytes.hpp"

namespace kvstore::node {
namespace {

constexpr uint64_t kVerifiedPartBytes = 1 << 20;
constexpr uint64_t kPartPauseMs = 250;
// A member also reads its log before it responds for the last part.
constexpr uint64_t kPartTimeoutMs = 60'000;
// A replica that restarts can lose a request without closing its node's connection.
constexpr uint64_t kRequestTimeoutMs = 5'000;
// Limit on the delay after a start, and after a pass that found a difference or missed a member.
constexpr uint64_t kPassDelayMsMax = 3'600'000;

std::optional<kv::Checkpoint> next_part_of(Arguments& response) {
  const std::optional<std::string> key = sdk::base64_decode(response.text("next_key").value_or(""));
  const uint64_t table = response.number("next_table").value_or(kv::kTableCount);
  if (!key || table >= kv::kTableCount) return std::nullopt;
  return kv::Checkpoint{kVerifiedPartBytes, static_cast<uint32_t>(table), *key};
}

}  // namespace

Verification::Verification(Context& ctx, Proposer& proposer, Forwarder& forwarder,
                           std::function<void(const Status&)> stop)
    : ctx_(ctx), proposer_(proposer), forwarder_(forwarder), stop_(std::move(stop)) {
  // The keyspaces of a node begin at different times.
  const uint64_t delay_ms = std::min(ctx.options().verify_interval_ms, kPassDelayMsMax);
  next_pass_ms_ = ctx.now_ms() + delay_ms - delay_ms * ctx.identity().cluster[0] / 300;
  hashes_.skip_to(ctx.applied().index.value);
}

void Verification::resume() {
  std::string& problem = ctx_.integrity().problem;
  if (ctx_.options().verify_interval_ms == 0) problem.clear();  // nothing would ever settle it
  if (!problem.empty()) next_pass_ms_ = std::min(next_pass_ms_, ctx_.now_ms() + kRequestTimeoutMs);
}

// ---- Every member

void Verification::on_part_hash(const kv::StateHash& hash) {
  hashes_.add(hash, /*may_be_copy=*/copied_at_.value != 0);
}

void Verification::on_state_replaced() {
  copied_at_ = ctx_.applied().index;
  hashes_.skip_to(copied_at_.value);
}

void Verification::part_hash(ControlPtr control) {
  const uint64_t index = Arguments(control->json).number("index").value_or(0);
  hashes_.wait(index, std::move(control));
}

void Verification::take_result(ControlPtr control) {
  Arguments result(control->json);
  const std::string problem = result.text("problem").value_or("");
  const bool is_outvoted = result.boolean("is_outvoted").value_or(false);
  const bool is_incomplete = result.boolean("is_incomplete").value_or(false);
  // As a problem of this member, it would block the repair of the one that has left the pass.
  const bool has_open_dispute = result.boolean("has_open_dispute").value_or(false);
  if (result.number("unanimous_from").value_or(0) > copied_at_.value) copied_at_ = {};
  control->finish(Code::kOk, {}, "{}");
  const uint64_t interval_ms = ctx_.options().verify_interval_ms;
  const bool is_settled = problem.empty() && !is_incomplete;
  next_pass_ms_ =
      ctx_.now_ms() + (is_settled ? interval_ms : std::min(interval_ms, kPassDelayMsMax));
  Integrity& integrity = ctx_.integrity();
  if (problem.empty() && !has_open_dispute)
    integrity.verified_time_ms = ctx_.ports().clock->wall_ms();
  integrity.problem = problem;
  if (is_outvoted && interval_ms != 0) return stop_({Code::kCorrupt, problem, Reason::kUnfit});
  if (!problem.empty()) KVS_LOG(kError, "node", "{}", problem);
}

void Verification::cancel(const std::string& message) {
  pass_.reset();
  hashes_.fail_all(Code::kCancelled, message);
  const auto is_own = [](raft::NodeId, const Control& ask) {
    return ask.verb == kPartHashVerb || ask.verb == kPassResultVerb;
  };
  for (ControlPtr& ask : forwarder_.take_settled(is_own)) ask->finish(Code::kCancelled, message);
}

// ---- The leader

void Verification::tick(uint64_t now_ms) {
  hashes_.expire(now_ms);
  if (pass_ && pass_->term != ctx_.raft().term()) pass_.reset();
  if (ctx_.options().verify_interval_ms == 0 || now_ms < (pass_ ? next_part_ms_ : next_pass_ms_))
    return;
  next_part_ms_ = now_ms + kPartPauseMs;
  if (pass_ && pass_->outstanding != 0) {
    const PassPtr pass = pass_;
    for (const raft::NodeId id : std::exchange(pass->unanswered, {})) ask_for_hash(pass, id);
    // A replica that stops shares its connection with others, so its request would only time out.
    const auto is_in_vain = [this](raft::NodeId member, const Control& ask) {
      return ask.verb == kPartHashVerb && !responds(member);
    };
    for (ControlPtr& ask : forwarder_.take_settled(is_in_vain)) ask->finish(Code::kUnreachable, "");
    return;
  }
  if (!ctx_.raft().leader_ready() || ctx_.draining() || would_risk_quorum()) return;
  if (!pass_) begin_pass();
  if (!pass_->part) return end_pass();
  pass_->outstanding = 1;
  proposer_.propose(*pass_->part, now_ms + kPartTimeoutMs,
                    std::bind_front(&Verification::ask_members, this, pass_));
}

// A new leader takes all members for active, but knows no match yet.
bool Verification::responds(raft::NodeId member) const {
  return member == ctx_.identity().id ||
         std::ranges::any_of(ctx_.raft().peers(), [member](const raft::PeerStatus& peer) {
           return peer.id == member && peer.recently_active && !peer.reverted &&
                  peer.match.value != 0;
         });
}

// An outvoted member stops, and so does a damaged one of an earlier release.  That can wait until
// an absent or joining voter is there.
bool Verification::would_risk_quorum() const {
  const raft::Configuration& configuration = ctx_.raft().configuration();
  size_t working = 0, expected = ctx_.supervisor().awaits_voter() ? 1 : 0;
  for (const raft::Member& member : configuration.members) {
    if (member.voter || member.auto_promote) ++expected;
    if (member.voter && responds(member.id)) ++working;
  }
  return working < expected && working <= configuration.quorum();
}

void Verification::begin_pass() {
  pass_ = std::make_shared<Pass>(Pass{ctx_.raft().term(), kv::Checkpoint{kVerifiedPartBytes}});
  for (const raft::Member& member : ctx_.raft().configuration().members) {
    pass_->members.emplace(member.id, Member());
  }
}

void Verification::ask(raft::NodeId member, const char* verb, std::string arguments,
                       Completion<ControlOutcome>::Fn done) {
  ControlPtr request = own_request(Addressee::kMember, verb, std::move(arguments),
                                   ctx_.now_ms() + kRequestTimeoutMs, std::move(done));
  if (member != ctx_.identity().id) return forwarder_.ask_member(member, std::move(request));
  if (request->verb == kPartHashVerb) return part_hash(std::move(request));
  take_result(std::move(request));
}

void Verification::ask_members(const PassPtr& pass, const ProposalOutcome& checkpoint) {
  if (pass != pass_) return;
  if (checkpoint.code != Code::kOk) {
    pass->outstanding = 0;
    return;
  }
  pass->index = checkpoint.at.index.value;
  if (pass->first_index == 0) pass->first_index = pass->index;
  pass->deadline_ms = ctx_.now_ms() + kPartTimeoutMs;
  pass->outstanding = pass->members.size();
  for (const auto& member : std::map(pass->members)) ask_for_hash(pass, member.first);
}

void Verification::ask_for_hash(const PassPtr& pass, raft::NodeId id) {
  const auto on_response = [this, pass, id](ControlOutcome&& outcome) {
    const bool may_come = outcome.code == Code::kTimeout || outcome.code == Code::kIndeterminate;
    if (may_come && ctx_.now_ms() < pass->deadline_ms) return pass->unanswered.push_back(id);
    Arguments response(outcome.json);
    Member& member = pass->members.at(id);
    member.hash = response.text("hash").value_or("");
    member.next_part = next_part_of(response);
    member.may_be_copy |= response.boolean("may_be_copy").value_or(false);
    if (--pass->outstanding == 0 && pass == pass_) end_part();
  };
  ask(id, kPartHashVerb, text_of(nlohmann::json{{"index", pass->index}}), on_response);
}

void Verification::drop_silent_members() {
  std::erase_if(pass_->members, [this](const auto& entry) {
    const auto& [id, member] = entry;
    if (!member.hash.empty()) return false;
    if (const MemberInfo* info = ctx_.membership().find(id);
        info != nullptr && member.differs_at != 0) {
      KVS_LOG(kWarn, "node", "the data of {} differed, but it has not finished the verification",
              info->name);
      pass_->has_open_dispute = true;
    }
    return true;
  });
}

// Members with different keys end a part at different places.  Any but the first would skip keys.
// Earlier releases do not report theirs.
void Verification::choose_next_part() {
  std::optional<kv::Checkpoint>& first = pass_->part;
  first.reset();
  for (const auto& [id, member] : pass_->members) {
    const std::optional<kv::Checkpoint>& next = member.next_part;
    if (next && (!first || std::tie(next->table, next->key) < std::tie(first->table, first->key)))
      first = next;
  }
}

void Verification::end_part() {
  next_part_ms_ = ctx_.now_ms() + kPartPauseMs;
  drop_silent_members();
  const raft::Configuration& configuration = ctx_.raft().configuration();
  const auto is_voter = [&](const auto& member) { return configuration.is_voter(member.first); };
  if (!pass_->members.contains(ctx_.identity().id) ||
      std::cmp_less(std::ranges::count_if(pass_->members, is_voter), configuration.quorum())) {
    KVS_LOG(kWarn, "node", "the verification begins again, because a part has failed or timed out");
    next_pass_ms_ = ctx_.now_ms() + std::min(ctx_.options().verify_interval_ms, kPartTimeoutMs);
    return pass_.reset();
  }
  choose_next_part();
  std::map<std::string, size_t> voters;  // by hash
  for (const auto& [id, member] : pass_->members)
    voters[member.hash] += configuration.is_voter(id) ? 1U : 0U;
  if (voters.size() == 1) return;
  for (auto& [id, member] : pass_->members) {
    if (voters[member.hash] < configuration.quorum()) member.differs_at = pass_->index;
  }
}

// A member is outvoted only by a majority that has agreed on every part.  Otherwise its repair
// could copy the fault of another one.
void Verification::end_pass() {
  const PassPtr pass = std::exchange(pass_, nullptr);
  const raft::Configuration& configuration = ctx_.raft().configuration();
  size_t agreeing = 0, intact = 0;
  std::vector<raft::NodeId> order;
  std::vector<std::string> disputed;
  for (const auto& [id, member] : pass->members) {
    const MemberInfo* info = ctx_.membership().find(id);
    if (info == nullptr) continue;
    if (member.differs_at != 0) disputed.push_back(info->name);
    if (member.differs_at == 0 && configuration.is_voter(id) && responds(id)) {
      ++agreeing;
      if (!member.may_be_copy) ++intact;
    }
    order.insert(id == ctx_.identity().id ? order.end() : order.begin(), id);  // it may stop
  }
  const bool has_difference = !disputed.empty() || pass->has_open_dispute;
  if (has_difference) ++ctx_.counters().state_divergences;
  const auto voters = std::ranges::count(configuration.members, true, &raft::Member::voter);
  // An outvoted member can miss its result, so every difference is checked again soon.
  bool is_incomplete = has_difference, lacks_voter = false;
  for (const raft::Member& member : configuration.members) {
    if (pass->members.contains(member.id)) continue;
    is_incomplete = true;
    lacks_voter = lacks_voter || member.voter;
  }
  for (const raft::NodeId id : order) {
    nlohmann::json result{{"is_incomplete", is_incomplete},
                          {"has_open_dispute", pass->has_open_dispute}};
    const uint64_t index = pass->members.at(id).differs_at;
    if (std::cmp_equal(agreeing, voters) && !has_difference) {
      result["unanimous_from"] = pass->first_index;
    } else if (index != 0 && intact >= configuration.quorum()) {
      result["is_outvoted"] = true;
      result["problem"] =
          fmt::format("its data differs from that of the majority at index {}", index);
    } else if (!disputed.empty() && agreeing < configuration.quorum() && lacks_voter) {
      result["problem"] = fmt::format(
          "the data of {} differs, and no majority agrees without an absent voter: the "
          "verification will be repeated",
          fmt::join(disputed, ", "));
    } else if (!disputed.empty() && intact < configuration.quorum()) {
      result["problem"] = fmt::format(
          "the data of {} differs, and {}, so nothing is repaired: compare their "
          "keys, and rebuild the wrong replicas",
          fmt::join(disputed, ", "),
          agreeing < configuration.quorum() ? "no majority agrees"
                                            : "the others may be copies of one replica");
    }
    ask(id, kPassResultVerb, text_of(result), [](ControlOutcome&&) {});
  }
}

}  // namespace kvstore::node
