#include "node/maintenance/state_hashes.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "node/json_bytes.hpp"

namespace kvstore::node {

StateHashes::~StateHashes() {
  fail_all(Code::kCancelled, "the node is stopping");
}

bool StateHashes::answer(uint64_t index, ControlPtr* control) const {
  for (const auto& [hash, may_be_copy] : kept_) {
    if (hash.index != index) continue;
    nlohmann::ordered_json out{{"index", hash.index},
                               {"term", hash.term},
                               {"revision", hash.revision},
                               {"pairs", hash.pairs},
                               {"hash", fmt::format("{:016x}", hash.hash)}};
    if (may_be_copy) out["may_be_copy"] = true;
    if (hash.next_part) {
      out["next_table"] = hash.next_part->table;
      out["next_key"] = sdk::base64_encode(hash.next_part->key);
    }
    std::exchange(*control, nullptr)->finish(Code::kOk, {}, text_of(out));
    return true;
  }
  if (passed_index_ < index) return false;
  std::exchange(*control, nullptr)
      ->finish(Code::kNotFound, "this node did not hash its state at that index");
  return true;
}

void StateHashes::add(const kv::StateHash& hash, bool may_be_copy) {
  if (!kept_.empty() && kept_.back().hash.index >= hash.index) return;
  kept_.push_back({hash, may_be_copy});
  if (kept_.size() > kKept) kept_.pop_front();
  skip_to(hash.index);
}

void StateHashes::skip_to(uint64_t index) {
  passed_index_ = std::max(passed_index_, index);
  std::erase_if(waiters_, [&](Waiter& w) { return answer(w.index, &w.control); });
}

void StateHashes::wait(uint64_t index, ControlPtr control) {
  if (answer(index, &control)) return;
  if (waiters_.size() >= kWaitersMax) {
    control->finish(Code::kBusy, "too many requests are waiting for a state hash");
    return;
  }
  waiters_.push_back({index, std::move(control)});
}

void StateHashes::expire(uint64_t now_ms) {
  std::erase_if(waiters_, [&](Waiter& w) {
    if (w.control->deadline_ms > now_ms) return false;
    w.control->finish(Code::kTimeout, "the state was not hashed in time");
    return true;
  });
}

void StateHashes::fail_all(Code code, const std::string& message) {
  for (Waiter& w : std::exchange(waiters_, {})) w.control->finish(code, message);
}

}  // namespace kvstore::node
