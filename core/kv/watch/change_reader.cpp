#include "kv/watch/change_reader.hpp"

#include <algorithm>
#include <optional>

#include <fmt/format.h>

#include "kv/commands/validate.hpp"
#include "kv/range.hpp"

namespace kvstore::kv {
namespace {

// One change within the range, kept until it is known whether another of its revision follows.
struct Found {
  ChangePosition position;
  std::string key;
  std::string before;  // only if the caller wants the previous version
  bool has_after = false;
  Origin origin;
};

class ChangeWalk {
 public:
  ChangeWalk(View* view, const ChangeOptions& options, const ChangeSink& sink)
      : view_(*view), options_(options), interval_(options.range), sink_(sink), loader_(view) {}

  Result<ChangesResult> run(ChangePosition from, uint64_t revision) {
    ScanOptions scan;
    scan.table = kTableChanges;
    scan.lower = change_key(from);
    scan.upper = change_key({revision + 1, 0});
    auto opened = view_.cursor(scan);
    if (!opened) return opened.status();
    const std::unique_ptr<Cursor> cursor = std::move(*opened);
    for (uint64_t scanned = 1;; scanned++) {
      Result<bool> moved = cursor->next();
      if (!moved) return moved.status();
      if (!*moved) break;
      if (Status s = take(*cursor); !s.ok()) return s;
      if (result_.more) return result_;
      scanned_bytes_ += cursor->value().size();
      const bool enough = (options_.scanned_max != 0 && scanned >= options_.scanned_max) ||
                          scanned_bytes_ >= options_.scanned_bytes_max;
      if (held_ || !enough) continue;
      result_.more = true;
      result_.next = {at_.revision, at_.number + 1};
      return result_;
    }
    if (held_) {
      if (Status s = deliver(false); !s.ok()) return s;
      if (result_.more) return result_;
    }
    result_.next = {revision + 1, 0};
    return result_;
  }

 private:
  // Processes the cursor's current change: delivers the held change and holds this one.
  Status take(const Cursor& cursor) {
    auto position = parse_change_key(cursor.key());
    if (!position) return position.status();
    auto change = decode_change(cursor.value());
    if (!change) return change.status();
    at_ = *position;
    const bool wanted = interval_.contains(change->key);
    std::optional<Found> found;
    if (wanted) {
      found = Found{at_, std::string(change->key),
                    std::string(options_.with_prev ? change->before : Bytes()), change->has_after,
                    change->origin};
    }
    const bool same = held_ && held_->position.revision == at_.revision;
    if (held_ && (wanted || !same)) {
      if (Status s = deliver(wanted && same); !s.ok()) return s;
    }
    if (wanted) held_ = std::move(found);
    return Status();
  }

  // Delivers the held change.  Sets result_.more if it does not fit or the sink stops.
  Status deliver(bool more_of_revision) {
    const Found change = std::move(*held_);
    held_.reset();
    const Change stored{.key = change.key,
                        .before = change.before,
                        .has_after = change.has_after,
                        .origin = change.origin};
    bool taken = true;
    Status s = loader_.load(change.position, stored, options_.with_prev, [&](ChangeView view) {
      view.more_of_revision = more_of_revision;
      taken = emit(change.position, view);
    });
    if (!s.ok() || taken || result_.more) return s;
    result_.more = true;
    result_.next = {change.position.revision, change.position.number + 1};
    return Status();
  }

  bool emit(ChangePosition position, const ChangeView& view) {
    uint64_t bytes = view.now.key.size() + view.now.value.size();
    if (view.prev != nullptr) bytes += view.prev->value.size();
    const bool full = options_.changes_max != 0 && result_.count == options_.changes_max;
    const bool too_large =
        result_.count != 0 && bytes > options_.bytes_max - std::min(bytes_, options_.bytes_max);
    if (full || too_large) {
      result_.more = true;
      result_.next = position;
      return false;
    }
    bytes_ += bytes;
    result_.count++;
    return sink_(view);
  }

  View& view_;
  const ChangeOptions& options_;
  const KeyInterval interval_;
  const ChangeSink& sink_;
  ChangeLoader loader_;
  std::optional<Found> held_;
  ChangePosition at_;  // of the last change scanned
  ChangesResult result_;
  uint64_t bytes_ = 0;
  uint64_t scanned_bytes_ = 0;
};

}  // namespace

Status ChangeLoader::load(ChangePosition at, const Change& change, bool with_prev,
                          FunctionRef<void(const ChangeView&)> visit) {
  ChangeView out;
  out.kind = change.has_after ? ChangeView::Kind::kPut : ChangeView::Kind::kDelete;
  out.revision = at.revision;
  out.origin = change.origin;
  out.now.key = change.key;
  out.now.mod_revision = at.revision;
  ItemView prev;
  if (with_prev && !change.before.empty()) {
    auto before = decode_record_of(change.key, change.before);
    if (!before) return before.status();
    prev = to_item(change.key, *before, false);
    out.prev = &prev;
  }
  if (!change.has_after) {
    visit(out);
    return Status();
  }
  bool right = true;
  const auto deliver = [&](const Record& record) {
    right = record.mod_revision == at.revision;
    if (!right) return;
    out.now = to_item(change.key, record, false);
    visit(out);
  };
  const auto known = search_paths_.find(change.key);
  VersionFinder::SearchPath found;
  VersionFinder::SearchPath* const path = known != search_paths_.end() ? &known->second : &found;
  const Status s = versions_.find(change.key, at.revision, deliver, path);
  if (!found.empty()) search_paths_.emplace(change.key, std::move(found));
  if (s.code() == Code::kNotFound || !right)
    return Status(Code::kCorrupt,
                  fmt::format("the version created by revision {} is missing", at.revision));
  return s;
}

Status changes_compacted(uint64_t revision, uint64_t oldest_watchable) {
  return {Code::kCompacted, fmt::format("the changes of revision {} are compacted: the oldest "
                                        "available is revision {}",
                                        revision, oldest_watchable)};
}

Result<ChangesResult> read_changes(View& view, ChangePosition from, const ChangeOptions& options,
                                   const ChangeSink& sink) {
  if (Status s = validate_range(options.range); !s.ok()) return s;
  Result<Revisions> revisions = read_revisions(view);
  if (!revisions) return revisions.status();
  if (from.revision < revisions->oldest_watchable)
    return changes_compacted(from.revision, revisions->oldest_watchable);
  ChangesResult nothing;
  nothing.next = from;
  if (from.revision > revisions->current) return nothing;
  return ChangeWalk(&view, options, sink).run(from, revisions->current);
}

}  // namespace kvstore::kv
