#include "runtime/replica/kept_views.hpp"

#include <algorithm>
#include <utility>

namespace kvstore::node::runtime {
namespace {

// A view keeps the store from reusing space.
constexpr size_t kKeptViewsMax = 4;
constexpr uint64_t kViewIdleMsMax = 30'000;

}  // namespace

void KeptViews::add(uint64_t token, uint64_t index, std::shared_ptr<kv::View> view) {
  queue_.push([this, token, index, kept = std::move(view)]() mutable {
    views_.push_back({token, index, std::move(kept), clock_->now_ms()});
    if (views_.size() > kKeptViewsMax) views_.pop_front();
    has_views_ = true;
  });
}

KeptViews::Kept* KeptViews::use(uint64_t token) {
  const auto found = std::ranges::find(views_, token, &Kept::token);
  if (found == views_.end()) return nullptr;
  found->used_ms = clock_->now_ms();
  return &*found;
}

void KeptViews::keep(uint64_t token) {
  queue_.push([this, token] { use(token); });
}

void KeptViews::read_run(uint64_t token, const RunRequest& request, RunCompletion done) {
  queue_.push([=, this, respond = std::move(done)] {
    const Kept* const kept = use(token);
    if (kept == nullptr) return respond(Status(Code::kBusy, "a member has not reached that state"));
    if (kept->index != request.index)
      return respond(Status(Code::kConflict, "the members that have a copy are at another entry"));
    Result<kv::PairRun> run = kv::read_run(*kept->view, request.table, request.lower);
    if (kv::is_damage(run.status())) on_failed_read_(run.status());
    respond(std::move(run));
  });
}

void KeptViews::expire() {
  if (!has_views_) return;
  queue_.push([this] {
    const uint64_t now_ms = clock_->now_ms();
    views_.remove_if([now_ms](const Kept& kept) { return now_ms > kept.used_ms + kViewIdleMsMax; });
    has_views_ = !views_.empty();
  });
}

}  // namespace kvstore::node::runtime
