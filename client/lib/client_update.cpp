// Client::update(): read, change and write, repeated after a conflict.
#include <algorithm>
#include <random>

#include "cancel.hpp"
#include "client_impl.hpp"

namespace kvstore::client {
namespace {

constexpr uint32_t kConflictPauseFirstMs = 4;
constexpr uint32_t kConflictPauseLastMs = 128;

}  // namespace

Result<PutResult> Client::update(std::string_view key, const UpdateFunction& change) {
  const Deadline deadline = impl_->deadline();
  for (uint32_t max_ms = kConflictPauseFirstMs;;
       max_ms = std::min(max_ms * 2, kConflictPauseLastMs)) {
    auto got = get(key);
    if (!got && got.error().kind != ErrorKind::kNotFound) return got.error();
    const auto current = got ? std::optional(std::move(got->item)) : std::nullopt;
    const std::optional<std::string> value = change(current);
    if (!value) return Error{ErrorKind::kCancelled, "cancelled", "stopped by the caller"};
    auto written = current
                       ? put(key, *value, {current->mod_revision}, {current->lease, current->ttl})
                       : put(key, *value, {std::nullopt, /*absent=*/true});
    // If the lease has ended, the key is about to be deleted.
    const bool is_conflict = !written && (written.error().kind == ErrorKind::kConditionFailed ||
                                          written.error().code == "lease_not_found");
    if (!is_conflict) return written;
    const std::chrono::milliseconds pause(std::random_device{}() % max_ms);
    if (Clock::now() + pause >= deadline) return written;
    sleep_unless_cancelled(impl_->limits(), pause);
  }
}

}  // namespace kvstore::client
