#include "migration/etcd/history_cursor.hpp"

#include <algorithm>
#include <utility>

#include "kv/read/versions.hpp"
#include "kv/records/history.hpp"

namespace kvstore::etcd {

Result<bool> HistoryCursor::next(Entry* entry) {
  if (Status s = on_step_(); !s.ok()) return s;
  if (selected_.empty() && revisions_.compacted != 0) {
    if (Status s = select_compacted(); !s.ok()) return s;
  }
  if (selected_.empty()) return next_change(entry);
  *entry = std::move(selected_.front());
  selected_.pop_front();
  return true;
}

Status HistoryCursor::select_compacted() {
  const std::optional<Entry> first = std::exchange(first_unselected_, std::nullopt);
  if (!first) return Status();
  uint64_t bytes = 0;
  const auto offer = [&](Entry entry) {
    if (entry < *first || (first_unselected_ && entry > *first_unselected_)) return;
    bytes += sizeof entry + entry.key.size();
    selected_.push_back(std::move(entry));
    std::ranges::push_heap(selected_);
    while (bytes > sort_bytes_max_ && selected_.size() > 1) {
      std::ranges::pop_heap(selected_);
      bytes -= sizeof entry + selected_.back().key.size();
      first_unselected_ = std::move(selected_.back());
      selected_.pop_back();
    }
  };
  Status stepped;
  const auto visit = [&](const kv::WalkedKey& found) {
    const kv::Record* const version = found.version;
    if (version != nullptr && version->mod_revision < revisions_.oldest_watchable)
      offer({{version->mod_revision, version->change}, std::string(found.key)});
    stepped = on_step_();
    return stepped.ok();
  };
  const Status walked =
      kv::walk_versions(view_, {"", ""}, revisions_.compacted, kv::kOpKeysOnly, 0, visit);
  std::ranges::sort(selected_);
  return walked.ok() ? stepped : walked;
}

Result<bool> HistoryCursor::next_change(Entry* entry) {
  if (!changes_) {
    // A compaction may not have removed the older changes yet.
    auto opened =
        view_.cursor({kv::kTableChanges, kv::change_key({revisions_.oldest_watchable, 0}), {}});
    if (!opened) return opened.status();
    changes_ = std::move(*opened);
  }
  Result<bool> moved = changes_->next();
  if (!moved || !*moved) return moved;
  const Result<kv::ChangePosition> at = kv::parse_change_key(changes_->key());
  const Result<kv::Change> change = at ? kv::decode_change(changes_->value()) : at.status();
  if (!change) return change.status();
  *entry = {*at, std::string(change->key), change->deleted, change->has_after};
  return true;
}

}  // namespace kvstore::etcd
