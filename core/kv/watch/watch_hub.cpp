#include "kv/watch/watch_hub.hpp"

#include <algorithm>
#include <optional>
#include <utility>

#include <fmt/format.h>

#include "kv/repair/damaged_reads.hpp"

namespace kvstore::kv {

struct Watcher {
  enum class State : uint8_t {
    kBehind,  // reads the history separately, starting at `next`
    kLive,    // receives new changes, starting at `next`
    kEnded,
  };
  WatchOptions options;
  WatchListener* listener = nullptr;
  State state = State::kBehind;
  ChangePosition next;
  uint64_t credit = 0;
  uint64_t lag_bytes = 0;       // undelivered changes that arrived without credit
  uint64_t reported = 0;        // the listener knows that everything up to here was delivered
  size_t index = 0;             // index in watchers_
  bool follows = false;         // has been live
  bool has_met_damage = false;  // in its last read of the history
  bool queued = false;          // is in behind_

  std::optional<uint64_t> requested;  // report progress when this revision is delivered
  bool awaits_live = false;           // is in awaiting_live_

  std::vector<ChangeView> batch;  // collected in the current step
  size_t revision_start = 0;      // where its newest revision begins
  bool touched = false;
};

namespace {

// Overhead per change, in addition to its keys and values.
constexpr uint64_t kChangeOverhead = 64;
constexpr size_t kBatchKept = 64;

uint64_t bytes_of(const ChangeView& change) {
  uint64_t bytes = kChangeOverhead + change.now.key.size() + change.now.value.size();
  if (change.prev != nullptr) bytes += change.prev->key.size() + change.prev->value.size();
  return bytes;
}

}  // namespace

ChangeView WatchHub::Arena::keep(const ChangeView& change) {
  ChangeView kept = change;
  kept.now.key = keep(change.now.key);
  kept.now.value = keep(change.now.value);
  if (change.prev != nullptr) {
    ItemView& prev = items.emplace_back(*change.prev);
    prev.key = kept.now.key;
    prev.value = keep(change.prev->value);
    kept.prev = &prev;
  }
  return kept;
}

void WatchHub::Arena::clear() {
  strings.clear();
  items.clear();
}

WatchHub::WatchHub(Store* store, const WatchLimits& limits) : store_(store), limits_(limits) {}

WatchHub::~WatchHub() = default;

Watcher* WatchHub::open(const WatchOptions& options, WatchListener* listener) {
  auto owned = std::make_unique<Watcher>();
  Watcher* watcher = owned.get();
  watcher->options = options;
  watcher->listener = listener;
  watcher->next = {options.from_revision, 0};
  watcher->credit = options.credit;
  watcher->index = watchers_.size();
  watchers_.push_back(std::move(owned));
  index_.add(options.range, watcher);
  // Queue it even without credit: the first read determines whether it is behind.
  watcher->queued = true;
  behind_.push_back(watcher);
  return watcher;
}

void WatchHub::credit(Watcher* watcher, uint64_t batches) {
  watcher->credit += batches;
  enqueue(watcher);
}

void WatchHub::enqueue(Watcher* watcher) {
  const bool wants = watcher->state == Watcher::State::kBehind && watcher->credit > 0;
  if (!wants || watcher->queued) return;
  watcher->queued = true;
  behind_.push_back(watcher);
}

void WatchHub::close(Watcher* watcher) {
  if (watcher->state != Watcher::State::kEnded) {
    index_.remove(watcher->options.range, watcher);
    if (watcher->follows) --followers_;
  }
  if (watcher->queued) std::erase(behind_, watcher);
  if (watcher->awaits_live) std::erase(awaiting_live_, watcher);
  const size_t index = watcher->index;
  std::swap(watchers_[index], watchers_.back());
  watchers_[index]->index = index;
  watchers_.pop_back();
}

void WatchHub::end(Watcher* watcher, const Status& why, uint64_t revision) {
  if (watcher->state == Watcher::State::kEnded) return;
  index_.remove(watcher->options.range, watcher);
  if (watcher->follows) --followers_;
  watcher->state = Watcher::State::kEnded;
  watcher->listener->on_end(why, revision);
}

void WatchHub::end_all(const Status& why) {
  for (const auto& watcher : watchers_) end(watcher.get(), why, delivered_up_to(*watcher));
}

uint64_t WatchHub::delivered_up_to(const Watcher& watcher) const {
  const uint64_t next = watcher.next.revision;
  return (watcher.state == Watcher::State::kLive ? std::max(live_, next) : next) - 1;
}

void WatchHub::report_progress() {
  for (const auto& watcher : watchers_) {
    if (!watcher->options.with_progress || watcher->state == Watcher::State::kEnded) continue;
    const uint64_t revision = delivered_up_to(*watcher);
    if (revision <= watcher->reported) continue;
    watcher->reported = revision;
    watcher->listener->on_progress(revision);
  }
}

void WatchHub::request_progress(Watcher* watcher, uint64_t revision) {
  watcher->requested = std::max(watcher->requested.value_or(0), revision);
  serve_request(watcher);
}

// Reports the requested progress if it is reached.  Otherwise step() calls this again when the
// watcher has advanced.
void WatchHub::serve_request(Watcher* watcher) {
  if (!watcher->requested || watcher->state == Watcher::State::kEnded) return;
  if (delivered_up_to(*watcher) >= *watcher->requested) {
    watcher->requested.reset();
    watcher->reported = delivered_up_to(*watcher);
    watcher->listener->on_progress(watcher->reported);
  } else if (watcher->state == Watcher::State::kLive && !watcher->awaits_live) {
    watcher->awaits_live = true;
    awaiting_live_.push_back(watcher);
  }
}

Result<bool> WatchHub::step(uint64_t revision) {
  if (followers_ == 0) {
    live_ = std::max(live_, revision + 1);
  } else if (live_ <= revision) {
    if (Status s = run_live(); !s.ok()) {
      if (is_damage(s)) skip_live(revision);
      return s;
    }
    for (Watcher* watcher : std::exchange(awaiting_live_, {})) {
      watcher->awaits_live = false;
      serve_request(watcher);
    }
  }
  if (!behind_.empty()) {
    Watcher* const watcher = behind_.front();
    if (Status s = run_behind(watcher); !s.ok()) return s;
    serve_request(watcher);
  }
  return !behind_.empty() || (followers_ > 0 && live_ <= revision);
}

// ---- live watchers

// A pass ends at a revision boundary, so a watcher gets all of a revision or none of it.
Status WatchHub::run_live() {
  auto view = store_->open_view();
  if (!view) return view.status();
  auto revisions = read_revisions(**view);
  if (!revisions) return revisions.status();
  if (live_ < revisions->oldest_watchable) cut_compacted(revisions->oldest_watchable);
  ScanOptions scan;
  scan.table = kTableChanges;
  scan.lower = change_key({live_, 0});
  scan.upper = change_key({revisions->current + 1, 0});
  ChangeLoader loader(view->get());
  uint64_t at = 0;
  uint64_t scanned = 0, scanned_bytes = 0;
  uint64_t next = revisions->current + 1;
  Status status;
  const auto take = [&](Bytes key, const Head& head) {
    const Result<ChangePosition> position = parse_change_key(key);
    status = position.status();
    if (!position) return false;
    if (position->revision != at) {
      const bool full = scanned >= kScannedMax || scanned_bytes >= kScannedBytesMax ||
                        collected_ >= kSharedMax || collected_bytes_ >= limits_.batch_bytes;
      if (full) next = position->revision;
      if (full) return false;
      at = position->revision;
      revision_shared_ = revision_changes_ = revision_bytes_ = 0;
    }
    ++scanned;
    scanned_bytes += head.bytes.size() + head.missing;
    status = collect(**view, *position, head, &loader);
    return status.ok();
  };
  if (Status s = (*view)->scan_heads(scan, take); !s.ok()) status = std::move(s);
  if (status.ok()) live_ = std::max(live_, next);
  if (!status.ok()) {
    // Nothing has been delivered yet, so the pass can be retried.
    for (Watcher* watcher : touched_) {
      const bool behind = watcher->state == Watcher::State::kBehind && !watcher->batch.empty();
      if (behind) watcher->next = {watcher->batch.front().revision, 0};
      watcher->batch.clear();
    }
  }
  deliver_collected();
  return status;
}

// The watchers read these revisions one by one, so that damage ends only those that need it.
void WatchHub::skip_live(uint64_t revision) {
  for (const auto& watcher : watchers_) {
    if (watcher->state == Watcher::State::kLive)
      fall_behind(watcher.get(), delivered_up_to(*watcher) + 1);
  }
  live_ = revision + 1;
}

// A change ends with the previous value.  That is read if a watcher wants it, or the key is cut
// off.
Status WatchHub::collect(View& view, ChangePosition at, const Head& head, ChangeLoader* loader) {
  std::string whole;
  const auto read_whole = [&]() -> Result<Change> {
    Status s = view.get(kTableChanges, change_key(at), [&](Bytes bytes) { whole = bytes; });
    if (!s.ok()) return s;
    return decode_change(whole);
  };
  Result<Change> change = decode_change(head.bytes);
  if (!change && head.missing != 0) change = read_whole();
  if (!change) return change.status();
  matched_.clear();
  bool with_prev = false;
  index_.match(change->key, [&](Watcher* watcher) {
    // The watcher starts later or has already read this change from the history.
    if (watcher->next.revision > at.revision) return;
    const bool live = watcher->state == Watcher::State::kLive;
    if (!live && (!watcher->follows || watcher->credit > 0)) return;
    matched_.push_back(watcher);
    with_prev = with_prev || watcher->options.with_prev;
  });
  if (matched_.empty()) return Status();
  if (with_prev && head.missing != 0 && whole.empty()) change = read_whole();
  if (!change) return change.status();
  revision_shared_ += matched_.size();
  if (revision_shared_ > kSharedMax) split_revision(at.revision);
  return loader->load(at, *change, with_prev, [&](const ChangeView& loaded) {
    const uint64_t bytes = bytes_of(loaded);
    revision_bytes_ += bytes;
    collected_bytes_ += bytes;
    const bool large = revision_bytes_ > limits_.batch_bytes;
    if (++revision_changes_ > limits_.batch_changes || (large && revision_changes_ > 1)) {
      split_revision(at.revision);
    }
    const ChangeView kept = split_ == at.revision ? loaded : arena_.keep(loaded);
    for (Watcher* watcher : matched_) emit(watcher, kept, bytes);
  });
}

// Makes each watcher read this revision separately, because it is too large to share.
void WatchHub::split_revision(uint64_t revision) {
  if (split_ == revision) return;
  split_ = revision;
  for (Watcher* watcher : touched_) {
    const bool has = !watcher->batch.empty() && watcher->batch.back().revision == revision;
    if (has) fall_behind(watcher, revision);
  }
}

void WatchHub::emit(Watcher* watcher, const ChangeView& change, uint64_t bytes) {
  if (watcher->state == Watcher::State::kLive &&
      (watcher->credit == 0 || split_ == change.revision)) {
    fall_behind(watcher, change.revision);
  }
  if (watcher->state != Watcher::State::kLive) {
    if (watcher->credit > 0) return;
    const bool fits = watcher->lag_bytes <= limits_.lag_bytes_max;
    watcher->lag_bytes += bytes;
    if (fits && watcher->lag_bytes > limits_.lag_bytes_max) lagging_.push_back(watcher);
    return;
  }
  if (watcher->batch.empty() || watcher->batch.back().revision != change.revision) {
    watcher->revision_start = watcher->batch.size();
  } else {
    watcher->batch.back().more_of_revision = true;
  }
  watcher->batch.push_back(change);
  watcher->batch.back().more_of_revision = false;
  if (!watcher->options.with_prev) watcher->batch.back().prev = nullptr;
  ++collected_;
  if (watcher->touched) return;
  watcher->touched = true;
  touched_.push_back(watcher);
}

// Makes the watcher read the history from `revision`, none of which it has received yet.
void WatchHub::fall_behind(Watcher* watcher, uint64_t revision) {
  watcher->state = Watcher::State::kBehind;
  watcher->next = {revision, 0};
  if (!watcher->batch.empty() && watcher->batch.back().revision == revision) {
    watcher->batch.resize(watcher->revision_start);
  }
  enqueue(watcher);
}

void WatchHub::deliver_collected() {
  for (Watcher* watcher : touched_) {
    watcher->touched = false;
    if (watcher->batch.empty()) continue;
    --watcher->credit;
    watcher->reported = delivered_up_to(*watcher);
    watcher->listener->on_changes(watcher->batch, watcher->reported);
    watcher->batch.clear();
    if (watcher->batch.capacity() > kBatchKept) watcher->batch.shrink_to_fit();
  }
  for (Watcher* watcher : lagging_) {
    end(watcher,
        Status(Code::kBusy, fmt::format("the watcher fell behind by more than {} bytes of changes",
                                        limits_.lag_bytes_max)),
        delivered_up_to(*watcher));
  }
  touched_.clear();
  lagging_.clear();
  arena_.clear();
  collected_ = collected_bytes_ = split_ = 0;
}

// Ends the live watchers that need compacted changes.  The others continue at `oldest`.
void WatchHub::cut_compacted(uint64_t oldest) {
  for (const auto& watcher : watchers_) {
    const uint64_t next = delivered_up_to(*watcher) + 1;
    if (watcher->state != Watcher::State::kLive || next >= oldest) continue;
    end(watcher.get(), changes_compacted(next, oldest), oldest);
  }
  live_ = oldest;
}

// ---- watchers that are behind

Status WatchHub::run_behind(Watcher* watcher) {
  behind_.pop_front();
  watcher->queued = false;
  if (watcher->state != Watcher::State::kBehind) return Status();
  const auto retry = [&](Status status) {
    if (is_damage(status) && std::exchange(watcher->has_met_damage, true)) {
      end(watcher, {Code::kUnreachable, "the changes are damaged on this node"});
      return status;
    }
    watcher->queued = true;
    behind_.push_front(watcher);
    return status;
  };
  auto view = store_->open_view();
  if (!view) return retry(view.status());
  ChangeOptions options;
  options.range = watcher->options.range;
  options.with_prev = watcher->options.with_prev;
  options.changes_max = limits_.batch_changes;
  options.bytes_max = limits_.batch_bytes;
  options.scanned_max = kScannedMax;
  options.scanned_bytes_max = kScannedBytesMax;
  changes_.clear();
  arena_.clear();
  uint64_t bytes = 0;
  auto read = read_changes(**view, watcher->next, options, [&](const ChangeView& change) {
    if (watcher->credit == 0) return false;
    bytes += bytes_of(change);
    changes_.push_back(arena_.keep(change));
    return true;
  });
  if (read) {
    watcher->has_met_damage = false;
    take_behind(watcher, *read, bytes);
    return Status();
  }
  if (read.status().code() != Code::kCompacted) return retry(read.status());
  auto revisions = read_revisions(**view);
  if (!revisions) return retry(revisions.status());
  end(watcher, read.status(), revisions->oldest_watchable);
  return Status();
}

void WatchHub::take_behind(Watcher* watcher, const ChangesResult& read, uint64_t bytes) {
  // Without credit, the read only checked for changes.  If there are any, keep the position.
  const bool refused = read.count != 0 && changes_.empty();
  if (!refused) watcher->next = read.next;
  if (!changes_.empty()) {
    --watcher->credit;
    watcher->lag_bytes -= std::min(watcher->lag_bytes, bytes);
    watcher->reported = watcher->next.revision - 1;
    watcher->listener->on_changes(changes_, watcher->reported);
    changes_.clear();
  }
  arena_.clear();
  if (refused) return;
  if (read.more || watcher->next.revision < live_) return enqueue(watcher);
  watcher->state = Watcher::State::kLive;
  watcher->lag_bytes = 0;
  if (!watcher->follows) ++followers_;
  watcher->follows = true;
  if (!watcher->options.with_progress || delivered_up_to(*watcher) <= watcher->reported) return;
  watcher->reported = delivered_up_to(*watcher);
  watcher->listener->on_progress(watcher->reported);
}

}  // namespace kvstore::kv
