#include "lost_writes.hpp"

#include <filesystem>
#include <sstream>

#include "backup/change_file.hpp"
#include "common/durable_output.hpp"
#include "export_lines.hpp"
#include "mirror/verify.hpp"

namespace kvstore::cli {
namespace {

mirror::Failure find_deletions(mirror::Side& old_primary, LostWrites* lost) {
  const kv::FeedPosition& head = old_primary.status().head;
  kv::FeedQuery query{{lost->revision, head.events, head.requests}};
  // Its own promotion or restore has skipped revisions, and compacted them.
  for (const kv::Timeline& one : old_primary.status().lineage) {
    if (one.parent_revision == query.from.revision) query.from.revision = one.revision;
  }
  while (query.change != 0 || query.from.revision < head.revision) {
    const client::Result<kv::FeedPage> page = old_primary.cluster().ask(query);
    if (!page) return page.error();
    const Result<std::vector<kv::FeedRecord>> records = kv::decode_feed(page->records);
    if (!records) return mirror::refusal(records.status().message());
    for (const kv::FeedRecord& record : *records) {
      const auto* change = std::get_if<kv::KeyChange>(&record);
      if (change == nullptr || change->key.starts_with(backup::kStatusPrefix)) continue;
      lost->deletions.erase(std::string(change->key));
      // The new primary ends its leases itself, and their holders may have renewed them there.
      if (change->version == 0)
        (change->origin.expired ? lost->expired : lost->deletions).emplace(change->key);
    }
    query = {page->next, page->next_change};
  }
  return std::nullopt;
}

// Also returns true if that is unknown.
bool has_changed_rules(mirror::Side& old_primary, const kv::FeedPosition& since) {
  const auto page = old_primary.cluster().ask(kv::FeedQuery{.from = since, .only_rules = true});
  if (!page) return true;
  const Result<std::vector<kv::FeedRecord>> records = kv::decode_feed(page->records);
  return !records ||
         (!records->empty() && std::holds_alternative<kv::SystemEvent>(records->front()));
}

mirror::Failure refusal_of(const Status& status) {
  return status.ok() ? mirror::Failure() : mirror::refusal(status.message());
}

mirror::Failure save_deletions(const std::set<std::string>& keys, const std::string& path) {
  tools::DurableOutput file(path);
  Status status = file.open();
  for (auto key = keys.begin(); key != keys.end() && status.ok(); ++key) {
    Json line;
    add_key(line, *key);
    status = file.write(line.dump() + '\n');
  }
  return refusal_of(status.ok() ? file.commit(/*replace=*/false) : status);
}

// An export that appears only once it is complete.  Lifecycle: add(), then commit().
class ExportFile {
 public:
  explicit ExportFile(const std::string& path) : file_(path, path + ".part") {}

  void add(const client::Item& item) {
    writer_.add(item);
    flush();
  }
  mirror::Failure commit() {
    writer_.finish(/*complete=*/true);
    flush();
    return refusal_of(status_.ok() ? file_.commit(/*replace=*/false) : status_);
  }
  uint64_t keys() const { return writer_.keys(); }

 private:
  void flush() {
    if (status_.ok()) status_ = file_.write(lines_.view());
    lines_.str({});
  }

  tools::DurableOutput file_;
  Status status_ = file_.open();
  std::ostringstream lines_;
  ExportWriter writer_{lines_};
};

// Compares the current keys of the former primary with those of the primary, so it needs no
// history.
//
// Lifecycle: call judge() for each of the former's keys in order, and then finish().
class KeyComparison {
 public:
  enum class Key : uint8_t { kCopied, kLost, kOlder };

  KeyComparison(mirror::Side* primary, LostWrites* lost)
      : digests_(&primary->source(), {}), its_(digests_.next()), lost_(*lost) {}

  Key judge(const client::Item& item) {
    while (has_key() && (*its_)->key < item.key) skip_missing();
    const bool is_newer = item.mod_revision > lost_.revision;
    const Key if_different = is_newer ? Key::kLost : lost_.is_proven ? Key::kCopied : Key::kOlder;
    if (!has_key() || (*its_)->key != item.key) return if_different;
    const kv::KeyChange& its = **its_;
    const bool is_equal =
        its.revision == item.mod_revision && its.value == kv::digest_of_value(item.value);
    if (!is_equal && !is_newer && its.revision <= lost_.revision) contradicts_ = true;
    its_ = digests_.next();
    return is_equal ? Key::kCopied : if_different;
  }

  mirror::Failure finish() {
    while (has_key()) skip_missing();
    return mirror::failure_of(its_);
  }
  // Returns true if the histories must have parted earlier, as they do after a start from old
  // disks.
  bool contradicts() const { return contradicts_; }

 private:
  bool has_key() const { return its_ && *its_ != nullptr; }

  // A key with a lease or a TTL may have expired instead.
  void skip_missing() {
    const kv::KeyChange& its = **its_;
    if (its.create_revision <= lost_.revision && its.lease == 0 && its.ttl_ms == 0 &&
        !its.key.starts_with(backup::kStatusPrefix) &&
        !lost_.expired.contains(std::string(its.key))) {
      if (!lost_.has_history) lost_.deletions.emplace(its.key);
      if (!lost_.is_proven && !lost_.deletions.contains(std::string(its.key))) contradicts_ = true;
    }
    its_ = digests_.next();
  }

  mirror::Digests digests_;
  client::Result<const kv::KeyChange*> its_;  // the primary's next key
  LostWrites& lost_;
  bool contradicts_ = false;
};

// Also finds the deletions that the history no longer has.  Returns false, and saves nothing, if
// the keys contradict `lost->revision`.
client::Result<bool> save_puts(mirror::Side& primary, mirror::Side& former, const std::string& path,
                               LostWrites* lost) {
  ExportFile puts(path), older(path + ".older");
  KeyComparison comparison(&primary, lost);
  client::ListOptions all;
  all.limit = 0;
  // A fenced store serves only stale reads.  Its keys no longer change after this revision.
  all.read.consistency = client::Consistency::kStale;
  all.read.min_revision = former.status().head.revision;
  const auto listed = former.cluster().client().stream(all, [&](const client::Item& item) {
    using enum KeyComparison::Key;
    lost->deletions.erase(item.key);  // a compaction may have cut the feed short
    const KeyComparison::Key kind = comparison.judge(item);
    if (kind != kCopied && !item.key.starts_with(backup::kStatusPrefix))
      (kind == kLost ? puts : older).add(item);
    return true;
  });
  mirror::Failure failed = listed ? comparison.finish() : listed.error();
  if (!failed && comparison.contradicts()) return false;
  lost->puts = puts.keys();
  lost->older_keys = older.keys();
  if (!failed) failed = puts.commit();
  if (!failed && older.keys() != 0) failed = older.commit();
  if (failed) return *failed;
  return true;
}

// Returns "" if there is none.
std::string existing_file(const std::string& path) {
  for (const std::string& name : {path, path + ".deleted", path + ".older"}) {
    if (std::error_code ignored; std::filesystem::exists(name, ignored)) return name;
  }
  return "";
}

}  // namespace

bool has_lost_writes_at(const std::string& path) {
  return !existing_file(path).empty();
}

mirror::Failure check_lost_writes_path(const std::string& path) {
  if (const std::string name = existing_file(path); !name.empty())
    return mirror::refusal(name + " already exists: choose another --output");
  return refusal_of(tools::DurableOutput(path).open());
}

client::Result<LostWrites> save_lost_writes(mirror::Side& primary, const kv::MirrorSide& planned,
                                            mirror::Side& former, uint64_t shared_revision,
                                            const std::string& path) {
  LostWrites lost{shared_revision};
  // Only a standby of `former` has a position in its feed.
  if (const kv::FeedPosition& left = planned.position;
      planned.has_peer(former.status()) && planned.peer.prefixes.empty() &&
      (lost.revision == left.revision || lost.revision == 0)) {
    // The feed checks the time of that revision, which tells more than the lineages.
    const auto page = former.cluster().ask(kv::FeedQuery{left});
    lost.is_proven = page && left.time_ms != 0;
    if (lost.is_proven) lost.revision = left.revision;
    if (!page && page.error().code == "mirror_diverged") lost.revision = 0;
    lost.has_rules = !planned.peer.own_rules && has_changed_rules(former, planned.position);
  } else {
    lost.has_rules = former.status().auth_on ||
                     has_changed_rules(former, {.events = former.status().oldest_event});
  }
  mirror::Failure failed = lost.revision != 0 ? find_deletions(former, &lost) : mirror::Failure();
  if (failed && failed->code != "compacted") return *failed;
  lost.has_history = !failed;
  client::Result<bool> saved = save_puts(primary, former, path, &lost);
  if (saved && !*saved) {
    lost = {.has_rules = lost.has_rules};
    saved = save_puts(primary, former, path, &lost);
  }
  failed = mirror::failure_of(saved);
  if (!failed && !lost.deletions.empty())
    failed = save_deletions(lost.deletions, path + ".deleted");
  if (failed) return *failed;
  return lost;
}

}  // namespace kvstore::cli
