#include "kv/watch/history_reader.hpp"

#include <algorithm>
#include <string>

#include "kv/commands/validate.hpp"
#include "kv/range.hpp"

namespace kvstore::kv {
namespace {

class HistoryWalk {
 public:
  HistoryWalk(View* view, const HistoryQuery& query, const Revisions& revisions,
              const ChangeSink& sink)
      : view_(*view),
        query_(query),
        revisions_(revisions),
        sink_(sink),
        oldest_(std::max(query.from_revision, revisions.oldest_watchable)),
        before_(std::min(query.before, ChangePosition{revisions.current + 1, 0})),
        loader_(view),
        versions_(view) {}

  Result<HistoryPage> run() {
    const Status status = query_.range.kind == Range::Kind::kKey ? walk_key() : walk_range();
    if (!status.ok()) return status;
    return HistoryPage{is_full_ ? std::optional(before_) : std::nullopt,
                       revisions_.oldest_watchable};
  }

 private:
  // Changes have no index by key, so this examines those of all keys.
  Status walk_range() {
    if (before_ <= ChangePosition{oldest_, 0}) return Status();
    const KeyInterval interval(query_.range);
    const Result<std::unique_ptr<Cursor>> cursor = view_.cursor(
        {kTableChanges, change_key({oldest_, 0}), change_key(before_), /*reverse=*/true});
    if (!cursor) return cursor.status();
    while (may_continue()) {
      const Result<bool> moved = (*cursor)->next();
      if (!moved || !*moved) return moved.status();
      const Result<ChangePosition> at = parse_change_key((*cursor)->key());
      const Result<Change> change = at ? decode_change((*cursor)->value()) : at.status();
      if (!change) return change.status();
      read_bytes_ += (*cursor)->value().size();
      if (Status s = interval.contains(change->key) ? deliver(*at, *change) : Status(); !s.ok())
        return s;
      if (!is_full_) before_ = *at;
    }
    return Status();
  }

  // Follows the key's versions and deletions, so other keys cost nothing.
  Status walk_key() {
    while (before_.revision > std::max<uint64_t>(revisions_.compacted, 1) && may_continue()) {
      const Result<ChangePosition> at = last_change(before_.revision - 1);
      if (!at) return at.status();
      if (at->revision == 0 || at->revision < query_.from_revision) break;
      if (at->revision < oldest_) return deliver_kept_version();
      std::string stored;
      const Status read =
          view_.get(kTableChanges, change_key(*at), [&](Bytes bytes) { stored = bytes; });
      if (!read.ok() && read.code() != Code::kNotFound) return read;
      const Result<Change> change = decode_change(stored);
      if (Status s = change ? deliver(*at, *change) : change.status(); !s.ok()) return s;
      if (!is_full_) before_ = {at->revision, 0};
    }
    return Status();
  }

  // Returns the key's newest change up to `revision`, or revision 0 if none is known.
  Result<ChangePosition> last_change(uint64_t revision) {
    const Bytes key = query_.range.key;
    Result<ChangePosition> last = ChangePosition();
    const auto take_version = [&](const Record& version) {
      last = ChangePosition{version.mod_revision, version.change};
    };
    const auto take_deletion = [&](Bytes stored_key, Bytes value) {
      const Result<DeletionKey> deletion = parse_deletion_key(stored_key);
      const Result<uint32_t> number = deletion ? decode_deletion(value) : deletion.status();
      last = number ? Result(ChangePosition{deletion->revision, *number}) : number.status();
      return false;
    };
    Status status = versions_.find(key, revision, take_version, &path_);
    if (status.code() == Code::kNotFound) {
      if (revision < oldest_) return last;
      status = view_.scan({kTableDeletions, deletion_key(key, oldest_),
                           deletion_key(key, revision + 1), /*reverse=*/true, false, 1},
                          take_deletion);
    }
    return status.ok() ? last : status;
  }

  Status deliver_kept_version() {
    return versions_.find(query_.range.key, before_.revision - 1, [this](const Record& version) {
      is_full_ = !sink_({.revision = version.mod_revision,
                         .now = to_item(query_.range.key, version, false),
                         .origin = version.origin});
    });
  }

  Status deliver(ChangePosition at, const Change& change) {
    return loader_.load(at, change, query_.with_prev, [this](const ChangeView& loaded) {
      read_bytes_ += loaded.now.value.size();
      is_full_ = !sink_(loaded);
    });
  }

  bool may_continue() {
    is_full_ = is_full_ || examined_++ == kHistoryChangesMax ||
               read_bytes_ + versions_.read_bytes() >= kHistoryBytesMax;
    return !is_full_;
  }

  View& view_;
  const HistoryQuery& query_;
  const Revisions revisions_;
  const ChangeSink& sink_;
  const uint64_t oldest_;
  ChangePosition before_;  // the changes from here on are done
  ChangeLoader loader_;
  VersionFinder versions_;
  VersionFinder::SearchPath path_;
  uint64_t examined_ = 0;
  uint64_t read_bytes_ = 0;
  bool is_full_ = false;
};

}  // namespace

Result<HistoryPage> read_history(View& view, const HistoryQuery& query, const ChangeSink& sink) {
  if (Status s = validate_range(query.range); !s.ok()) return s;
  const Result<Revisions> revisions = read_revisions(view);
  if (!revisions) return revisions.status();
  if (query.from_revision != 0 && query.from_revision < revisions->oldest_watchable)
    return changes_compacted(query.from_revision, revisions->oldest_watchable);
  if (query.range.key.size() > kKeyBytesMax && query.range.kind == Range::Kind::kKey)
    return HistoryPage{std::nullopt, revisions->oldest_watchable};
  return HistoryWalk(&view, query, *revisions, sink).run();
}

}  // namespace kvstore::kv
