#include "rpc/subscription.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include <kvstore/sdk/guard.hpp>

namespace kvstore::grpc {
namespace {

// A watch without credit leaves the engine's shared scan and reads the history separately.
constexpr uint32_t kSubscriptionCredit = 12;
// Returning credit wakes the engine's thread, so it is not done after every batch.
constexpr uint32_t kReturnedCreditMin = 4;
// A single change may exceed it.
constexpr uint64_t kChangeBatchBytesMax = 256 << 10;

// Counts each item in full, because the watches that share it may end first.
uint64_t buffered_size(const kvs_item& now, const kvs_item* prev) {
  return sizeof(Change) + OwnedItem::bytes_for(now) +
         (prev != nullptr ? OwnedItem::bytes_for(*prev) : 0);
}

uint64_t buffered_size(const Change& change) {
  return buffered_size(change.now->view(), change.prev ? &change.prev->view() : nullptr);
}

bool lacks_values(const Change& change) {
  return change.now->lacks_value() || (change.prev && change.prev->lacks_value());
}

// Waits until memory is not short, then counts the values of `batch` in `charge`.
Task<> charge_values(Call& call, const ChangeBatch& batch, MemoryCharge* charge) {
  constexpr uint64_t kPauseNs = 20'000'000;
  const uint64_t deadline_ns = engine_call(call).deadline_ns;
  while (is_memory_short(call.context())) {
    if (call.now_ns() >= deadline_ns) {
      throw EngineError(KVS_E_BUSY, "not enough memory for the value (max_memory_bytes)");
    }
    co_await call.wait(call.now_ns() + kPauseNs);
  }
  call.wake();  // waiting may have consumed a wake-up
  for (const Change& change : batch.changes) {
    const uint64_t prev_bytes = change.prev ? change.prev->view().value_bytes : 0;
    charge->set(charge->bytes() + change.now->view().value_bytes + prev_bytes);
  }
}

// Returns false if the value has been compacted.
Task<bool> load_item_value(Call& call, SharedItem* item, uint64_t revision) {
  if (!(*item)->lacks_value()) co_return true;
  const kvs_item& known = (*item)->view();
  try {
    std::string value = co_await read_value(call, sdk::view(known.key), revision);
    *item = std::make_shared<OwnedItem>(known, std::move(value));
  } catch (const EngineError& error) {
    if (error.status != KVS_E_COMPACTED) throw;
  }
  co_return !(*item)->lacks_value();
}

}  // namespace

struct SubscriptionSet::Entry {
  explicit Entry(SubscriptionSet* set)
      : watch(set->call_.context().engine,
              std::bind_front(&SubscriptionSet::on_events, set, this)) {}

  // Returns the revision up to which the handler has everything.
  uint64_t delivered() const { return buffer.empty() ? received : buffer.front().revision - 1; }

  // Returns how many of the buffered changes form the next batch.
  size_t batch_size(uint64_t barrier) const {
    size_t count = 0, in_whole_revisions = 0;
    uint64_t bytes = 0;
    for (const Change& change : buffer) {
      bytes += lacks_values(change) ? kChangeBatchBytesMax : buffered_size(change);
      if (change.revision > barrier || (count != 0 && bytes > kChangeBatchBytesMax)) break;
      ++count;
      if (change.has_more) continue;
      in_whole_revisions = count;
      if (partial_count != 0) break;
    }
    return in_whole_revisions != 0 ? in_whole_revisions : count;
  }

  int64_t id = 0;
  std::string key, end;
  uint32_t range_kind = 0, flags = 0;
  size_t partial_count = 0;  // changes of an unfinished revision that the handler has

  // Guarded by the set's mutex while `watch` is open.
  std::vector<Change> buffer;
  uint64_t received = 0;      // everything up to here is buffered or delivered
  size_t repeated_count = 0;  // changes to skip after reopening within a revision
  uint32_t used_credit = 0;
  bool has_progress = false;
  kvs_status status = KVS_OK;  // BUSY: reopen it when the buffer is empty
  uint64_t compacted_revision = 0;

  sdk::Watch watch;
};

SubscriptionSet::SubscriptionSet(Call& call) : call_(call) {}

SubscriptionSet::~SubscriptionSet() {
  while (!entries_.empty()) close(entries_.begin()->first);
}

void SubscriptionSet::open(int64_t id, const kvs_range& range, uint64_t from_revision,
                           uint32_t flags) {
  auto owned = std::make_unique<Entry>(this);
  Entry* const entry = owned.get();
  entry->id = id;
  entry->key = sdk::view(range.key);
  entry->end = sdk::view(range.end);
  entry->range_kind = range.kind;
  entry->flags = flags;
  entry->received = from_revision == 0 ? 0 : from_revision - 1;
  entries_.emplace(id, std::move(owned));
  try {
    connect(entry, from_revision);
  } catch (...) {
    entries_.erase(id);
    throw;
  }
}

void SubscriptionSet::connect(Entry* entry, uint64_t from_revision) {
  const kvs_range range{sdk::slice(entry->key), sdk::slice(entry->end), entry->range_kind, 0};
  const uint32_t flags = (entry->flags & ~kWithoutLargeValues) | KVS_WATCH_REPORT_COMPACTED;
  entry->watch.open(engine_call(call_), range, from_revision, flags, kSubscriptionCredit);
}

// The watch has missed changes, so the engine will soon deliver them or report a compaction.
void SubscriptionSet::reconnect(Entry* entry) {
  entry->watch.close();
  entry->status = KVS_OK;
  entry->used_credit = 0;
  entry->repeated_count = entry->partial_count;
  connect(entry, entry->received + 1);
}

void SubscriptionSet::close(int64_t id) {
  const auto removed = entries_.extract(id);
  if (removed.empty()) return;
  Entry* const entry = removed.mapped().get();
  entry->watch.close();
  before_barrier_.erase(id);
  withheld_.erase(id);
  std::lock_guard lock(mutex_);
  take(entry, entry->buffer.size());
  ready_.erase(id);
  if (awaited_ == entry) awaited_ = nullptr;
}

void SubscriptionSet::request_progress(int64_t id) {
  entries_.at(id)->watch.request_progress();
}

// ---- The buffer

void SubscriptionSet::on_events(Entry* entry, kvs_status status, std::span<const kvs_event> events,
                                uint64_t revision) {
  {
    std::lock_guard lock(mutex_);
    if (entry->status != KVS_OK) return;
    entry->status = status;
    if (status == KVS_E_COMPACTED) {
      entry->compacted_revision = revision;
    } else if (events.empty()) {
      entry->received = std::max(entry->received, revision);
      entry->has_progress = status == KVS_OK;
    } else {
      store(entry, events, revision);
    }
    if (!ready_.insert(entry->id).second) return;
  }
  call_.wake();
}

// Leaves half of the plugin's memory to calls that would fail without it.
bool SubscriptionSet::has_room(uint64_t bytes) const {
  const Context& context = call_.context();
  return buffered_bytes_ + bytes <= kBufferBytesMax &&
         context.memory_bytes + bytes <= context.options.max_memory_bytes / 2;
}

void SubscriptionSet::store(Entry* entry, std::span<const kvs_event> events, uint64_t revision) {
  ++entry->used_credit;
  const size_t skipped = std::min(entry->repeated_count, events.size());
  entry->repeated_count -= skipped;
  events = events.subspan(skipped);
  if (events.empty()) return;

  uint64_t bytes = 0;
  for (const kvs_event& event : events) bytes += buffered_size(event.now, event.prev);
  // Reopening within a revision reads it again from its beginning.
  const bool is_needed_now =
      entry == awaited_ &&
      (entry->buffer.empty() || entry->buffer.front().revision == events.front().revision);
  if (!is_needed_now && !has_room(bytes)) {
    entry->status = KVS_E_BUSY;
    entry->received = events.front().revision - 1;
    return;
  }
  call_.keyspace().changes.append(events, &entry->buffer);
  entry->received = revision;
  buffered_bytes_ += bytes;
  call_.context().memory_bytes += bytes;
}

std::vector<Change> SubscriptionSet::take(Entry* entry, size_t count) {
  std::vector<Change> taken = std::exchange(entry->buffer, {});
  const auto rest = taken.begin() + static_cast<ptrdiff_t>(count);
  entry->buffer.assign(std::make_move_iterator(rest), std::make_move_iterator(taken.end()));
  taken.erase(rest, taken.end());
  uint64_t bytes = 0;
  for (const Change& change : taken) bytes += buffered_size(change);
  buffered_bytes_ -= bytes;
  call_.context().memory_bytes -= bytes;
  return taken;
}

// Discards the buffer.  The watch will be reopened at `revision`.
void SubscriptionSet::rewind(Entry* entry, uint64_t revision) {
  take(entry, entry->buffer.size());
  entry->status = KVS_E_BUSY;
  entry->received = revision - 1;
}

// ---- Delivery

Task<std::optional<ChangeBatch>> SubscriptionSet::poll() {
  std::optional<ChangeBatch> batch;
  while (!batch) {
    Entry* const entry = next_ready();
    if (entry == nullptr) break;
    polled_id_ = entry->id;
    batch = serve(entry);
    if (batch && batch->compacted_revision != 0) {
      close(entry->id);
      break;
    }
    if (batch && (entry->flags & kWithoutLargeValues) == 0 &&
        std::ranges::any_of(batch->changes, lacks_values)) {
      const bool is_loaded = co_await load_large_values(entry, &*batch);
      if (!is_loaded) batch.reset();
    }
    check_barrier(entry);
  }
  co_return std::move(batch);
}

SubscriptionSet::Entry* SubscriptionSet::next_ready() {
  std::lock_guard lock(mutex_);
  if (awaited_ != nullptr) return ready_.erase(awaited_->id) != 0 ? awaited_ : nullptr;
  if (ready_.empty()) return nullptr;
  const auto next = ready_.upper_bound(last_served_);
  last_served_ = ready_.extract(next != ready_.end() ? next : ready_.begin()).value();
  return entries_.at(last_served_).get();
}

std::optional<ChangeBatch> SubscriptionSet::serve(Entry* entry) {
  std::unique_lock lock(mutex_);
  ChangeBatch batch;
  batch.id = entry->id;
  if (entry->buffer.empty() && entry->status != KVS_OK && entry->received < barrier_) {
    batch.compacted_revision = entry->compacted_revision;
    if (entry->status == KVS_E_COMPACTED) return batch;
    if (entry->status != KVS_E_BUSY) throw EngineError(entry->status, "the node ended the watch");
    // Reopen one watch at a time.  Together they would overflow the buffer again.
    awaited_ = entry;
    ready_.erase(entry->id);
    lock.unlock();
    reconnect(entry);
    return std::nullopt;
  }

  batch.changes = take(entry, entry->batch_size(barrier_));
  batch.revision = std::min(entry->delivered(), barrier_);
  if (!batch.changes.empty()) {
    entry->partial_count = batch.is_partial() ? entry->partial_count + batch.changes.size() : 0;
  }
  const bool is_within_revision = entry->partial_count != 0;
  const bool has_progress = std::exchange(entry->has_progress, false) && !is_within_revision;
  awaited_ = is_within_revision ? entry : nullptr;
  if (!is_within_revision && !entry->buffer.empty() && !has_room(0)) {
    rewind(entry, entry->buffer.front().revision);
  }

  if (!entry->buffer.empty() || entry->status != KVS_OK) {
    (batch.revision < barrier_ ? ready_ : withheld_).insert(entry->id);
  } else if (entry->used_credit >= kReturnedCreditMin) {
    const uint32_t credit = std::exchange(entry->used_credit, 0);
    lock.unlock();
    entry->watch.add_credit(credit);
  }
  if (batch.changes.empty() && !has_progress) return std::nullopt;
  return batch;
}

// Returns false if the batch is lost to a compaction.  The reopened watch will report it.
Task<bool> SubscriptionSet::load_large_values(Entry* entry, ChangeBatch* batch) {
  MemoryCharge charge(&call_.context());
  co_await charge_values(call_, *batch, &charge);
  for (Change& change : batch->changes) {
    const bool has_value = co_await load_item_value(call_, &change.now, change.revision);
    if (!has_value) {
      std::lock_guard lock(mutex_);
      rewind(entry, batch->changes.front().revision);
      ready_.insert(entry->id);
      awaited_ = entry;
      co_return false;
    }
    if (!change.prev) continue;
    // Ending the watch instead would make it impossible to start at the compacted revision.
    const bool has_prev = co_await load_item_value(call_, &change.prev, change.revision - 1);
    if (!has_prev) change.prev.reset();
  }
  co_return true;
}

// ---- The barrier

void SubscriptionSet::set_barrier(uint64_t revision) {
  barrier_ = revision;
  for (const auto& [id, entry] : entries_) {
    before_barrier_.insert(id);
    check_barrier(entry.get());
  }
}

void SubscriptionSet::check_barrier(Entry* entry) {
  if (!before_barrier_.contains(entry->id)) return;
  std::unique_lock lock(mutex_);
  const uint64_t delivered = entry->delivered();
  lock.unlock();
  if (delivered >= barrier_) {
    before_barrier_.erase(entry->id);
  } else {
    entry->watch.request_progress();
  }
}

void SubscriptionSet::lift_barrier() {
  barrier_ = kNoBarrier;
  before_barrier_.clear();
  std::lock_guard lock(mutex_);
  ready_.merge(std::exchange(withheld_, {}));
}

}  // namespace kvstore::grpc
