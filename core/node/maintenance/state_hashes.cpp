#include "node/maintenance/state_hashes.hpp"

#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "base/crc32c.hpp"
#include "node/json_bytes.hpp"

namespace kvstore::node {
namespace {

// Identifies the key before which a part has ended.
std::string end_of(const kv::StateHash& hash) {
  return hash.next_part ? fmt::format("{:08x}", crc32c(0, hash.next_part->key)) : "none";
}

}  // namespace

StateHashes::~StateHashes() {
  fail_all(Code::kCancelled, "the node is stopping");
}

bool StateHashes::answer(uint64_t index, ControlPtr* control, bool may_be_copy) const {
  for (const kv::StateHash& hash : kept_) {
    if (hash.index != index) continue;
    nlohmann::ordered_json out{{"index", hash.index},
                               {"term", hash.term},
                               {"revision", hash.revision},
                               {"pairs", hash.pairs},
                               {"hash", fmt::format("{:016x}", hash.hash)}};
    if (may_be_copy) out["may_be_copy"] = true;
    if ((*control)->verb == kPartHashVerb) out["end"] = end_of(hash);
    std::exchange(*control, nullptr)->finish(Code::kOk, {}, text_of(out));
    return true;
  }
  if (kept_.empty() || kept_.back().index < index) return false;
  std::exchange(*control, nullptr)
      ->finish(Code::kNotFound, "this node did not hash its state at that index");
  return true;
}

void StateHashes::add(const kv::StateHash& hash) {
  if (!kept_.empty() && kept_.back().index >= hash.index) return;
  kept_.push_back(hash);
  if (kept_.size() > kKept) kept_.pop_front();
  std::erase_if(waiters_, [&](Waiter& w) { return answer(w.index, &w.control, w.may_be_copy); });
}

void StateHashes::wait(uint64_t index, ControlPtr control, bool may_be_copy) {
  if (answer(index, &control, may_be_copy)) return;
  if (waiters_.size() >= kWaitersMax) {
    control->finish(Code::kBusy, "too many requests are waiting for a state hash");
    return;
  }
  waiters_.push_back({index, std::move(control), may_be_copy});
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
