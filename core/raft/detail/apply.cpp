// Passes committed entries to the state machine in order, exactly once, with flow control.
#include <algorithm>

#include "raft/detail/impl.hpp"

namespace kvstore::raft {

void RaftNode::Impl::handle(Applied& event) {
  const Index taken = std::max(event.index, event.skipped);
  if (taken <= applied_) return;  // late: an installed snapshot covers it
  KVS_ASSERT(taken <= dispatched_ && dispatched_ <= commit_);
  applied_ = std::max(applied_, event.index);
  while (!applying_.empty() && applying_.front().first <= taken) {
    applying_bytes_ -= applying_.front().second;
    applying_.pop_front();
  }
  while (!unapplied_.empty() && unapplied_.front().first <= applied_) {
    unapplied_bytes_ -= unapplied_.front().second;
    unapplied_.pop_front();
  }
}

void RaftNode::Impl::dispatch_committed() {
  // A snapshot is replacing the state.  Later entries are applied once it is installed.
  if (installing_) return;
  while (dispatched_ < commit_ && !apply_load_ && applying_bytes_ < options_.apply_bytes_max) {
    const Index first = dispatched_ + 1;
    const uint64_t room = options_.apply_bytes_max - applying_bytes_;
    std::vector<Entry> entries = log_.cached(first, commit_, room);
    if (entries.empty()) {
      if (apply_load_failed_) return;  // retry on the next tick
      apply_load_ = first;
      out_->loads.push_back({kNoNode, first, std::min(commit_, log_.first_cached() - 1), room});
      return;
    }
    dispatch_entries(std::move(entries));
  }
}

void RaftNode::Impl::dispatch_entries(std::vector<Entry> entries) {
  KVS_ASSERT(entries.front().id.index == dispatched_ + 1 && entries.back().id.index <= commit_);
  uint64_t bytes = 0;
  for (const Entry& entry : entries) bytes += entry_bytes(entry);
  dispatched_ = entries.back().id.index;
  applying_.emplace_back(dispatched_, bytes);
  applying_bytes_ += bytes;
  if (out_->committed.empty()) {
    out_->committed = std::move(entries);
  } else {
    for (Entry& entry : entries) out_->committed.push_back(std::move(entry));
  }
}

// Returns true if `entries` match the log starting at `first`.  Entries loaded before a truncation
// may not.
bool RaftNode::Impl::is_intact_range(const std::vector<Entry>& entries, Index first) const {
  if (entries.empty()) return false;
  for (const Entry& entry : entries) {
    if (entry.id.index != first || log_.term_at(first) != entry.id.term) return false;
    first = first + 1;
  }
  return true;
}

void RaftNode::Impl::take_loaded_for_apply(EntriesLoaded& event) {
  if (apply_load_ != event.first) return;  // a snapshot was installed meanwhile
  apply_load_.reset();
  if (installing_) return;  // requested again if the install fails
  const bool gone = event.code == Code::kCompacted || event.code == Code::kEnd;
  if (gone || (event.code == Code::kOk && !is_intact_range(event.entries, event.first))) {
    // These entries are never truncated or compacted, so the log has lost them.
    out_->damage = fmt::format("the log lost committed entries from index {}", event.first.value);
    return;
  }
  if (event.code != Code::kOk) {
    KVS_LOG(kError, "raft", "node {:016x}: cannot read committed entries from index {}: {}",
            options_.id.value, event.first.value, code_name(event.code));
    apply_load_failed_ = true;
    return;
  }
  while (event.entries.back().id.index > commit_) event.entries.pop_back();
  dispatch_entries(std::move(event.entries));
}

}  // namespace kvstore::raft
