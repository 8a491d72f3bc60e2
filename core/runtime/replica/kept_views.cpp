#include "runtime/replica/kept_views.hpp"

#include <algorithm>
#include <utility>

namespace kvstore::node::runtime {
namespace {

// A view keeps the store from reusing space.
constexpr size_t kKeptViewsMax = 4;
constexpr uint64_t kViewIdleMsMax = 30'000;

}  // namespace

void KeptViews::add(uint64_t token, std::shared_ptr<kv::View> view) {
  queue_.push([this, token, kept = std::move(view)]() mutable {
    views_.push_back({token, std::move(kept), clock_->now_ms()});
    if (views_.size() > kKeptViewsMax) views_.pop_front();
    has_views_ = true;
  });
}

kv::View* KeptViews::use(uint64_t token) {
  const auto found = std::ranges::find(views_, token, &Kept::token);
  if (found == views_.end()) return nullptr;
  found->used_ms = clock_->now_ms();
  return found->view.get();
}

void KeptViews::keep(uint64_t token) {
  queue_.push([this, token] { use(token); });
}

void KeptViews::read_run(uint64_t token, uint32_t table, const std::string& lower,
                         RunCompletion done) {
  queue_.push([=, this, respond = std::move(done)] {
    kv::View* const view = use(token);
    if (view == nullptr) return respond(Status(Code::kBusy, "a member has not reached that state"));
    Result<kv::PairRun> run = kv::read_run(*view, table, lower);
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
