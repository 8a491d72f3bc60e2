#include "node/maintenance/hash_comparer.hpp"

#include <algorithm>
#include <utility>
#include <vector>

#include <kvstore/sdk/text/json.hpp>

#include <nlohmann/json.hpp>

#include "base/log.hpp"
#include "node/arguments.hpp"
#include "node/json_bytes.hpp"

namespace kvstore::node {

using nlohmann::json;
using nlohmann::ordered_json;

void HashComparer::compare(ControlPtr control) {
  if (comparison_) {
    control->finish(Code::kBusy, "another hash comparison is in progress");
    return;
  }
  comparison_ = std::make_shared<Comparison>();
  comparison_->control = std::move(control);
  proposer_.propose(kv::Checkpoint{}, comparison_->control->deadline_ms,
                    [this](ProposalOutcome&& outcome) { ask_members(outcome); });
}

void HashComparer::hash_at(ControlPtr control) {
  json args = sdk::parse_json<json>(control->json);
  auto index = args.is_object() ? args.find("index") : args.end();
  if (!args.is_object() || index == args.end() || !index->is_number_unsigned()) {
    control->finish(Code::kInvalid, "'index' is required and must be a non-negative integer");
    return;
  }
  hashes_.wait(index->get<uint64_t>(), std::move(control));
}

void HashComparer::ask_members(const ProposalOutcome& checkpoint) {
  if (!comparison_ || !comparison_->control) return;
  if (checkpoint.code != Code::kOk) {
    std::exchange(comparison_, nullptr)->control->finish(checkpoint.code, checkpoint.message);
    return;
  }
  std::shared_ptr<Comparison> comparison = comparison_;
  comparison->at = checkpoint.at;
  std::vector<MemberInfo> members = ctx_.membership().members();
  std::erase_if(members, [](const MemberInfo& member) { return member.host_only; });
  comparison->outstanding = members.size();
  // Finish shortly before the caller's deadline, so that the response can name unresponsive
  // members.
  const uint64_t now_ms = ctx_.now_ms();
  const uint64_t left_ms =
      comparison->control->deadline_ms - std::min(now_ms, comparison->control->deadline_ms);
  for (const MemberInfo& member : members) {
    auto on_response = [this, comparison, name = member.name](ControlOutcome&& outcome) {
      comparison->answers[name] = std::move(outcome);
      if (--comparison->outstanding == 0) finish_comparison(comparison.get());
    };
    ControlPtr ask = own_request(Addressee::kMember, kHashAtVerb,
                                 json{{"index", checkpoint.at.index.value}}.dump(),
                                 now_ms + left_ms - left_ms / 10, std::move(on_response));
    if (member.id == ctx_.identity().id) {
      hash_at(std::move(ask));
    } else {
      forwarder_.ask_member(member.id, std::move(ask));
    }
  }
}

void HashComparer::finish_comparison(Comparison* comparison) {
  std::map<std::string, size_t> counts;
  ordered_json members = ordered_json::array();
  size_t unknown = 0;
  for (const auto& [name, outcome] : comparison->answers) {
    ordered_json entry{{"node_id", name}};
    Arguments answer(outcome.json);
    const std::string hash = outcome.code == Code::kOk ? answer.required_text("hash") : "";
    if (!hash.empty()) {
      entry["hash"] = hash;
      entry["pairs"] = answer.number("pairs").value_or(0);
      entry["revision"] = answer.number("revision").value_or(0);
      ++counts[hash];
    } else {
      ++unknown;
      entry["error"] = outcome.message;
    }
    members.push_back(std::move(entry));
  }
  const size_t known = comparison->answers.size() - unknown;
  const bool differ = counts.size() > 1;
  if (differ) {
    ++ctx_.counters().state_divergences;
    KVS_LOG(kError, "node", "member states differ at index {}: {}", comparison->at.index.value,
            text_of(members));
  }
  ordered_json out{{"index", comparison->at.index.value},
                   {"term", comparison->at.term.value},
                   {"agree", nullptr},
                   {"complete", unknown == 0},
                   {"members", std::move(members)}};
  if (differ || known > 1) out["agree"] = !differ;  // agreement needs at least two hashes
  if (comparison_.get() == comparison) comparison_.reset();
  comparison->control->finish(Code::kOk, {}, text_of(out));
}

void HashComparer::cancel_waits(const std::string& message) {
  hashes_.fail_all(Code::kCancelled, message);
  const auto asks_hash = [](raft::NodeId, const Control& ask) { return ask.verb == kHashAtVerb; };
  for (ControlPtr& ask : forwarder_.take_settled(asks_hash)) ask->finish(Code::kCancelled, message);
}

void HashComparer::fail_all(Code code, const std::string& message) {
  hashes_.fail_all(code, message);
  std::shared_ptr<Comparison> comparison = std::exchange(comparison_, nullptr);
  // If requests to members are outstanding, their completions always run and finish the comparison.
  if (comparison && comparison->outstanding == 0) comparison->control->finish(code, message);
}

}  // namespace kvstore::node
