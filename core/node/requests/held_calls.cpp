#include "node/requests/held_calls.hpp"

#include <utility>

namespace kvstore::node {

uint64_t HeldCalls::hold(ControlPtr control, Status late) {
  calls_.emplace(++last_number_, Call{std::move(control), std::move(late)});
  return last_number_;
}

uint64_t HeldCalls::hold_proposed(ControlPtr control) {
  calls_.emplace(++last_number_, Call{std::move(control), {}, /*proposed=*/true});
  return last_number_;
}

ControlPtr HeldCalls::take(uint64_t number) {
  auto it = calls_.find(number);
  if (it == calls_.end()) return nullptr;
  ControlPtr control = std::move(it->second.control);
  calls_.erase(it);
  return control;
}

void HeldCalls::expire(uint64_t now_ms) {
  for (auto it = calls_.begin(); it != calls_.end();) {
    if (it->second.late.ok() || it->second.control->deadline_ms > now_ms) {
      ++it;
      continue;
    }
    Call call = std::move(it->second);
    it = calls_.erase(it);
    call.control->finish(call.late.code(), call.late.message());
  }
}

void HeldCalls::fail_all(Code code, const std::string& message) {
  for (auto& [number, call] : std::exchange(calls_, {}))
    call.control->finish(call.proposed ? Code::kIndeterminate : code, message);
}

}  // namespace kvstore::node
