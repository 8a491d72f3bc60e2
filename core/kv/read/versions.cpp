#include "kv/read/versions.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "kv/records/history.hpp"
#include "kv/records/version_hints.hpp"
#include "kv/records/version_links.hpp"

namespace kvstore::kv {
namespace {

// Number of deletions of one key to step over before seeking to the next key.
constexpr int kStepsBeforeJump = 4;

// Iterates over the distinct deleted keys.
class DeletedKeys {
 public:
  Status open(View& view, const KeyInterval& interval, bool reverse) {
    ScanOptions options;
    options.table = kTableDeletions;
    if (!interval.lower.empty()) options.lower = deletions_begin(interval.lower);
    if (!interval.upper.empty()) options.upper = deletions_begin(interval.upper);
    options.reverse = reverse_ = reverse;
    options.keys_only = true;
    auto cursor = view.cursor(options);
    if (!cursor) return cursor.status();
    cursor_ = std::move(*cursor);
    return next();
  }

  bool at_end() const { return end_; }
  Bytes key() const { return key_; }

  Status next() {
    for (int steps = 0;; steps++) {
      if (steps == kStepsBeforeJump && !key_.empty()) {
        Status s = cursor_->seek(reverse_ ? deletions_begin(key_) : deletions_end(key_));
        if (!s.ok()) return s;
      }
      Result<bool> moved = cursor_->next();
      if (!moved) return moved.status();
      end_ = !*moved;
      if (end_) return Status();
      if (!prefix_.empty() && deletion_prefix(cursor_->key()) == prefix_) continue;
      prefix_.assign(deletion_prefix(cursor_->key()));
      auto parsed = parse_deletion_key(cursor_->key());
      if (!parsed) return parsed.status();
      key_ = std::move(parsed->key);
      return Status();
    }
  }

 private:
  std::unique_ptr<Cursor> cursor_;
  std::string prefix_;
  std::string key_;
  bool reverse_ = false;
  bool end_ = false;
};

uint64_t inline_bytes(const Record& record) {
  return record.in_parts() ? 0 : record.value_bytes;
}

// Decides whether a walk scans the newest values.  Those of keys that have changed are read in
// vain.  But without them, each other key needs a lookup, which costs about twice as much.
class ValueChoice {
 public:
  bool skips_values() const { return skips_values_; }
  // Returns true if this key changes the decision.
  bool add(const Record& newest, uint64_t at) {
    score_ = std::clamp<int64_t>(score_ + (newest.mod_revision > at ? 1 : -2), 0, score_max_);
    ++keys_;
    if (score_ != (skips_values_ ? 0 : score_max_)) return false;
    if (skips_values_ && keys_ < kKeysPerScanMin) score_max_ *= 2;
    skips_values_ = !skips_values_;
    keys_ = 0;
    return true;
  }

 private:
  // Each change of the decision costs a new scan, which fewer keys do not repay.
  static constexpr uint64_t kKeysPerScanMin = 64;

  int64_t score_ = 0, score_max_ = 12;
  uint64_t keys_ = 0;  // since the last change
  bool skips_values_ = false;
};

// Merges the existing keys with the deleted ones.  See walk_versions().
class VersionWalk {
 public:
  VersionWalk(View* view, uint64_t at, uint32_t flags, FunctionRef<bool(const WalkedKey&)> visit)
      : view_(*view), at_(at), flags_(flags), visit_(visit), versions_(view) {}

  Status run(KeyInterval rest, uint64_t expected) {
    status_ = deleted_.open(view_, rest, has(kOpReverse));
    while (is_wanted() && scan_existing(&rest, &expected)) {
    }
    while (is_wanted() && !deleted_.at_end()) take(deleted_.key(), nullptr);
    return status_;
  }

 private:
  bool has(uint32_t flag) const { return (flags_ & flag) != 0; }
  bool is_wanted() const { return wants_more_ && status_.ok(); }

  // Returns true if it has stopped because the rest needs another kind of scan.
  bool scan_existing(KeyInterval* rest, uint64_t* expected) {
    bool has_switched = false;
    const auto take_existing = [&](Bytes key, const Record& newest) {
      while (is_wanted() && !deleted_.at_end() &&
             (has(kOpReverse) ? deleted_.key() > key : deleted_.key() < key))
        take(deleted_.key(), nullptr);
      if (is_wanted()) take(key, &newest);
      if (*expected > 1) --*expected;
      has_switched = !has(kOpKeysOnly) && choice_.add(newest, at_);
      if (has_switched && has(kOpReverse)) rest->upper = key;
      if (has_switched && !has(kOpReverse)) rest->lower = std::string(key) + '\0';
      return is_wanted() && !has_switched;
    };
    const uint32_t flags = flags_ | (choice_.skips_values() ? kOpKeysOnly : 0);
    Status scanned = scan_records(view_, *rest, flags, *expected, take_existing);
    if (!scanned.ok()) status_ = std::move(scanned);
    return has_switched && !rest->empty();
  }

  // `newest`: null for a key that does not exist now.
  void take(Bytes key, const Record* newest) {
    const uint64_t read_before = versions_.read_bytes();
    // A store may read the values that a scan skips.
    const uint64_t newest_bytes = newest == nullptr || has(kOpKeysOnly) ? 0 : inline_bytes(*newest);
    const auto deliver = [&](const Record* version) {
      const uint64_t searched_bytes = versions_.read_bytes() - read_before;
      wants_more_ = visit_({key, version, key.size() + newest_bytes + searched_bytes});
    };
    const bool was_deleted = !deleted_.at_end() && deleted_.key() == key;
    status_ = find(key, newest, was_deleted, [&](const Record& version) { deliver(&version); });
    if (status_.code() == Code::kNotFound) {
      status_ = Status();
      deliver(nullptr);
    }
    if (was_deleted && is_wanted()) status_ = deleted_.next();
  }

  Status find(Bytes key, const Record* newest, bool was_deleted, VersionFinder::Visit visit) {
    if (newest == nullptr || newest->create_revision > at_)
      return was_deleted ? versions_.find_deleted(key, at_, visit) : Status(Code::kNotFound);
    if (newest->mod_revision > at_ && !has(kOpCountOnly))
      return versions_.find_older(key, *newest, at_, visit);
    if (!has(kOpKeysOnly) && newest->value.size() != inline_bytes(*newest))
      return versions_.find(key, at_, visit);  // the scan has skipped the value
    visit(*newest);
    return Status();
  }

  View& view_;
  const uint64_t at_;
  const uint32_t flags_;
  const FunctionRef<bool(const WalkedKey&)> visit_;
  VersionFinder versions_;
  DeletedKeys deleted_;
  ValueChoice choice_;
  Status status_;
  bool wants_more_ = true;
};

}  // namespace

Status VersionFinder::find(Bytes key, uint64_t at, Visit visit, SearchPath* path) {
  if (path != nullptr) {
    while (!path->empty() && path->back().revision <= at) path->pop_back();
    if (!path->empty()) {
      Status found = follow(key, path->back(), at, visit, path);
      if (found.code() != Code::kNotFound) return found;
      path->clear();  // the key may have been deleted above `at`, and created again
    }
  }
  bool settled = false;
  std::optional<Start> older;
  Status record_status;
  Status newest = view_.get(kTableUser, key, [&](Bytes bytes) {
    read_bytes_ += key.size() + bytes.size();
    auto record = decode_record_of(key, bytes);
    if (!record) {
      record_status = record.status();
    } else if (record->mod_revision <= at) {
      settled = true;
      visit(*record);
    } else if (record->create_revision <= at) {
      older = start_of(key, *record, at);
    }
  });
  if (!newest.ok() && newest.code() != Code::kNotFound) return newest;
  if (settled || !record_status.ok()) return record_status;
  if (!older) return find_deleted(key, at, visit, path);
  return path != nullptr ? follow(key, older->link, at, visit, path)
                         : search(key, *older, at, visit);
}

Status VersionFinder::find_older(Bytes key, const Record& newest, uint64_t at, Visit visit) {
  return search(key, start_of(key, newest, at), at, visit);
}

VersionFinder::Start VersionFinder::start_of(Bytes key, const Record& newest, uint64_t at) const {
  const VersionHints* const hints = view_.hints();
  return {change_towards(newest, at),
          hints != nullptr ? hints->find(key, newest, at) : std::nullopt};
}

// Any change of the key after `at` leads to the right version, and follow() refuses other changes.
Status VersionFinder::search(Bytes key, const Start& start, uint64_t at, Visit visit) {
  const bool has_shortcut = start.hint && start.hint->revision < start.link.revision;
  if (has_shortcut && follow(key, *start.hint, at, visit).ok()) return Status();
  return follow(key, start.link, at, visit);
}

Status VersionFinder::find_deleted(Bytes key, uint64_t at, Visit visit, SearchPath* path) {
  const std::string first = deletion_key(key, at + 1);
  if (deletions_ == nullptr) {
    // The previous values of a large deletion are read one by one.  Each seek could step over all
    // its records, if the store has written them after the view was opened.
    Result<uint32_t> next = Status(Code::kNotFound);
    Status read =
        view_.get(kTableDeletions, first, [&](Bytes bytes) { next = decode_deletion(bytes); });
    if (read.ok()) return next ? follow(key, {at + 1, *next}, at, visit, path) : next.status();
    if (read.code() != Code::kNotFound) return read;
    ScanOptions options;
    options.table = kTableDeletions;
    auto cursor = view_.cursor(options);
    if (!cursor) return cursor.status();
    deletions_ = std::move(*cursor);
  }
  if (Status s = deletions_->seek(first); !s.ok()) return s;
  Result<bool> moved = deletions_->next();
  if (!moved) return moved.status();
  if (!*moved || deletion_prefix(deletions_->key()) != deletion_prefix(first))
    return Status(Code::kNotFound);
  auto deletion = parse_deletion_key(deletions_->key());
  if (!deletion) return deletion.status();
  auto change = decode_deletion(deletions_->value());
  if (!change) return change.status();
  return follow(key, {deletion->revision, *change}, at, visit, path);
}

// Searches backwards, starting at the version that the change `from` replaced.
Status VersionFinder::follow(Bytes key, ChangePosition from, uint64_t at, Visit visit,
                             SearchPath* path) {
  for (;;) {
    if (path != nullptr && (path->empty() || path->back() != from)) path->push_back(from);
    std::optional<ChangePosition> older;
    Status found;
    Status read = view_.get(kTableChanges, change_key(from), [&](Bytes bytes) {
      read_bytes_ += bytes.size();
      auto change = decode_change(bytes);
      auto before = change ? decode_record_of(key, change->before) : change.status();
      if (!before) {
        found = before.status();
      } else if (change->key != key || before->mod_revision >= from.revision) {
        found = Status(Code::kCorrupt,
                       fmt::format("a link to revision {} leads to another key", from.revision));
      } else if (before->mod_revision <= at) {
        visit(*before);
      } else if (before->create_revision <= at) {
        older = change_towards(*before, at);
      } else {
        found = Status(Code::kNotFound);
      }
    });
    if (read.code() == Code::kNotFound)
      return Status(Code::kCorrupt,
                    fmt::format("a change of revision {} is missing", from.revision));
    if (!read.ok()) return read;
    if (!older) return found;
    from = *older;
  }
}

Status scan_records(View& view, const KeyInterval& interval, uint32_t flags, uint64_t expected,
                    FunctionRef<bool(Bytes key, const Record&)> visit) {
  Status record_status;
  const auto take = [&](Bytes key, Bytes value) {
    const Result<Record> record = decode_record_of(key, value);
    if (!record) record_status = record.status();
    return record && visit(key, *record);
  };
  const auto take_head = [&](Bytes key, const Head& head) {
    if (head.missing == 0) return take(key, head.bytes);
    if (const std::optional<Record> record = decode_record_head(head)) return visit(key, *record);
    std::string stored;  // a copy, because `visit` may use the view
    const Status read = view.get(kTableUser, key, [&](Bytes value) { stored = value; });
    if (!read.ok()) record_status = read;
    return read.ok() && take(key, stored);
  };
  const bool reverse = (flags & kOpReverse) != 0, keys_only = (flags & kOpKeysOnly) != 0;
  const ScanOptions options{kTableUser, interval.lower, interval.upper, reverse, false, expected};
  const Status scanned = keys_only ? view.scan_heads(options, take_head) : view.scan(options, take);
  return scanned.ok() ? record_status : scanned;
}

Status walk_versions(View& view, const KeyInterval& interval, uint64_t at, uint32_t flags,
                     uint64_t expected, FunctionRef<bool(const WalkedKey&)> visit) {
  return interval.empty() ? Status() : VersionWalk(&view, at, flags, visit).run(interval, expected);
}

}  // namespace kvstore::kv
