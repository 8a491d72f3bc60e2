#include "restore/moment.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "common/process.hpp"
#include "restore/wrong_clock.hpp"
#include "seal/sealed_file.hpp"
#include "wire/handshake.hpp"

namespace kvstore::restore {
namespace {

// The number of skipped files that an error names.
constexpr size_t kSkippedNamedMax = 3;
// When the cluster is lost, the agent can no longer ask for the rules of the file that it has just
// closed, and of the open one.  Such changes are lost like all that follow the backup.
constexpr size_t kUnconfirmedFilesMax = 2;

Status check_base(const wire::SnapshotFileReader& reader, const backup::Catalog& catalog,
                  const backup::BaseFile& base) {
  const wire::SnapshotFileHeader& header = *reader.header();
  const std::string cluster = wire::cluster_id_text(header.cluster);
  if (cluster == catalog.cluster && header.revision == base.revision &&
      header.created_ms == base.time_ms)
    return reader.check_feature_level();
  return corrupt(fmt::format("its name does not match its content: cluster {}, revision {} at {}",
                             cluster, header.revision, backup::time_text(header.created_ms)));
}

}  // namespace

uint64_t newest_revision(const backup::Catalog& catalog) {
  uint64_t newest = catalog.bases.empty() ? 0 : catalog.bases.back().revision;
  for (const backup::ChangeFile& file : catalog.changes) newest = std::max(newest, file.last);
  return newest;
}

uint64_t newest_time_ms(const backup::Catalog& catalog) {
  uint64_t newest = 0;
  for (const backup::BaseFile& base : catalog.bases) newest = std::max(newest, base.time_ms);
  for (const backup::ChangeFile& file : catalog.changes) newest = std::max(newest, file.time_ms);
  return newest;
}

Result<BaseFacts> read_base(backup::Destination& destination, const backup::Catalog& catalog,
                            const backup::BaseFile& base, const seal::KeyPtr& key,
                            tools::ByteSink stored, PairSink pairs) {
  const std::string path = catalog.path_of(base);
  const auto named = [&](const Status& s) {
    return s.ok() ? s : Status(s.code(), destination.name() + "/" + path + ": " + s.message());
  };
  wire::SnapshotFileReader reader([&](std::span<const wire::SnapshotPair> chunk) {
    for (const wire::SnapshotPair& pair : chunk) {
      if (Status s = pairs(pair); !s.ok()) return s;
    }
    return Status();
  });
  seal::FileReader decrypter(key, backup::kKeyOption);
  const auto feed = [&](Bytes plaintext) { return reader.feed(plaintext); };
  Status status = destination.read(path, [&](Bytes piece) {
    const Status fed = named(decrypter.feed(piece, feed));
    return fed.ok() ? stored(piece) : fed;
  });
  if (status.ok()) status = named(decrypter.finish(feed));
  if (status.ok()) status = named(reader.finish());
  if (status.ok()) status = named(check_base(reader, catalog, base));
  if (!status.ok()) return status;
  return BaseFacts{reader.fingerprint(), reader.header()->is_node_encrypted, reader.has_catalog()};
}

MomentReader::MomentReader(backup::Destination* destination, backup::Catalog catalog,
                           seal::KeyPtr key, const Moment& moment,
                           std::span<const backup::Catalog> others)
    : destination_(*destination),
      catalog_(std::move(catalog)),
      others_(others),
      key_(std::move(key)),
      moment_(moment) {
  // Fix it now, so that a damaged or missing file cannot silently select an older state.
  if (is_newest_) moment_.revision = newest_revision(catalog_);
}

Status MomentReader::choose(FunctionRef<Status()> attempt) {
  for (;;) {
    Result<backup::Chain> chain = moment_.time_ms ? catalog_.chain_to_time(*moment_.time_ms)
                                                  : catalog_.chain_to_revision(*moment_.revision);
    if (!chain) {
      std::string message;
      for (size_t i = 0; i < std::min(skipped_.size(), kSkippedNamedMax); i++)
        message += skipped_[i] + "; ";
      const bool has_no_base = catalog_.bases.empty() && !skipped_.empty();
      message += has_no_base ? "there is no other base" : chain.status().message();
      return {Code::kNotFound, message};
    }
    chain_ = is_newest_ ? catalog_.chain_of(chain->base) : std::move(*chain);
    const size_t skipped_before = skipped_.size();
    const Status status = attempt();
    if (skipped_.size() == skipped_before) return status;
  }
}

// Reads only the files that seem to end after the moment.  That is usually one.
Status MomentReader::find_early_revision() {
  MomentFinder finder(*moment_.time_ms, chain_.base.time_ms, tools::unix_time_ms());
  uint64_t done = chain_.base.revision;
  for (const backup::ChangeFile& file : chain_.changes) {
    const auto add = [&](const backup::Change& change) {
      if (change.revision > done) finder.add(done = change.revision, change.origin.time_ms);
      return Status();
    };
    backup::RuleChanges ignored;
    if (Status s = file.time_ms > *moment_.time_ms ? read_file(file, add, &ignored) : Status();
        !s.ok())
      return s;
    // The file may end with revisions that are not recorded.
    if (done < file.last) finder.add(done = file.last, file.time_ms);
  }
  const Result<uint64_t> found = finder.finish();
  if (found) early_revision_ = *found;
  return found.status();
}

bool MomentReader::is_after_moment(const backup::Change& change) const {
  if (moment_.revision) return change.revision > *moment_.revision;
  if (change.revision <= early_revision_) return false;
  // Times of arrival may differ within a revision, which must not be split.
  return change.revision != revision_ && change.origin.time_ms > *moment_.time_ms;
}

bool MomentReader::is_after_moment(const kv::SystemEvent& event) const {
  if (event.revision < std::max(revision_, early_revision_)) return false;
  if (event.revision > last_revision_) return true;
  return moment_.time_ms ? event.time_ms > *moment_.time_ms : !is_newest_;
}

Status MomentReader::read_file(const backup::ChangeFile& file, backup::ChangeSink sink,
                               backup::RuleChanges* rules) {
  Status delivered;
  const auto take = [&](const backup::Change& change) { return delivered = sink(change); };
  Status read = backup::read_changes(destination_, catalog_, file, key_, take, rules);
  if (!delivered.ok()) return delivered;
  // A file with only rules may be older than its base, and so have an earlier key.
  const bool has_other_key = read.code() == Code::kInvalid && file.has_only_rules();
  if (read.code() == Code::kCorrupt || read.code() == Code::kNotFound || has_other_key) {
    skipped_.push_back(read.message());
    if (file.has_only_rules() && file.last == chain_.last_revision()) lacks_last_rules_ = true;
    std::erase_if(catalog_.changes, [&](const auto& one) { return one.name() == file.name(); });
  }
  return read;
}

Status MomentReader::read_changes(backup::ChangeSink sink) {
  if (Status s = moment_.time_ms ? find_early_revision() : Status(); !s.ok()) return s;
  revision_ = chain_.base.revision;
  time_ms_ = chain_.base.time_ms;
  changes_ = 0;
  last_revision_ = chain_.last_revision();
  file_rules_.clear();
  uint64_t done = revision_;
  bool has_ended = false;
  for (const backup::ChangeFile& file : chain_.changes) {
    if (has_ended || (!is_newest_ && moment_.revision && done >= *moment_.revision)) break;
    const auto take = [&](const backup::Change& change) {
      if (change.revision <= done) return Status();
      has_ended = has_ended || is_after_moment(change);
      if (has_ended) last_revision_ = std::min(last_revision_, change.revision - 1);
      if (has_ended) return Status();  // the hash at the end of the file must still be checked
      revision_ = change.revision;
      time_ms_ = std::min(change.origin.time_ms, moment_.time_ms.value_or(UINT64_MAX));
      changes_++;
      return sink(change);
    };
    backup::RuleChanges rules;
    if (Status s = read_file(file, take, &rules); !s.ok()) return s;
    file_rules_.push_back({file,
                           {rules.begin, rules.end, rules.revision},
                           rules.events.empty() ? 0 : rules.events.back().end});
    done = file.last;
  }
  revision_ = moment_.revision.value_or(revision_);
  return Status();
}

Result<BaseFacts> MomentReader::read_base(tools::ByteSink stored, PairSink pairs) {
  Status delivered;
  base_rules_ = {{}, {}, chain_.base};
  Result<BaseFacts> read = restore::read_base(
      destination_, catalog_, chain_.base, key_,
      [&](Bytes piece) { return delivered = stored(piece); },
      [&](const wire::SnapshotPair& pair) {
        if (Status s = base_rules_.add(pair); !s.ok()) return s;
        return delivered = pairs(pair);
      });
  if (!delivered.ok()) return delivered;
  has_catalog_ = read && read->has_catalog;
  // An older base has older access rules, so a failure that may pass must not select it.
  if (read || read.status().code() == Code::kIo) return read;
  skipped_.push_back(read.status().message());
  std::erase_if(catalog_.bases, [&](const auto& one) { return one.name() == chain_.base.name(); });
  return read;
}

Status MomentReader::read_rules(EventSink sink) {
  std::optional<uint64_t> offset = base_rules_.events.end();
  access_ = base_rules_.access;
  rules_time_ms_ = chain_.base.time_ms;
  has_all_rules_ = true;
  has_rules_gap_ = false;
  size_t unconfirmed_files = 0;
  for (const auto& [file, bounds, events_end] : file_rules_) {
    // If a file lacks events, a later one may still have them.
    const bool continues = offset && bounds.begin <= *offset;
    has_all_rules_ = continues && bounds.revision >= file.last;
    unconfirmed_files = has_all_rules_ ? 0 : unconfirmed_files + 1;
    has_rules_gap_ = !continues;
    if (!continues) continue;
    backup::RuleChanges rules;
    const auto skip = [](const backup::Change&) { return Status(); };
    if (Status s = events_end > *offset ? read_file(file, skip, &rules) : Status(); !s.ok())
      return s;
    for (const kv::SystemEvent& event : rules.events) {
      if (event.end <= *offset) continue;
      if (is_after_moment(event)) {
        has_all_rules_ = true;
        return Status();
      }
      if (Status s = access_.apply(event); !s.ok()) return s;
      if (Status s = sink(event); !s.ok()) return s;
      rules_time_ms_ = std::max(rules_time_ms_, event.time_ms);
      time_ms_ = std::max(time_ms_, event.time_ms);
    }
    offset = std::max(*offset, bounds.end);
  }
  // After the last file, a later base proves only that the keys did not change.
  if (lacks_last_rules_ || moment_.time_ms > chain_.last_time_ms()) has_rules_gap_ = true;
  if (unconfirmed_files > (last_revision_ == newest_revision(catalog_) ? kUnconfirmedFilesMax : 0))
    has_rules_gap_ = true;
  if (has_rules_gap_) has_all_rules_ = false;
  return Status();
}

Status MomentReader::KnownRules::add(const wire::SnapshotPair& pair) {
  events.add(pair);
  return pair.table == kv::kTableSystem ? access.set(pair.key, pair.value) : Status();
}

Result<MomentReader::KnownRules> MomentReader::read_newest_base() {
  for (auto base = catalog_.bases.rbegin(); base->name() != chain_.base.name(); ++base) {
    KnownRules rules{{}, {}, *base};
    const auto skip = [](Bytes) { return Status(); };
    const auto take = [&](const wire::SnapshotPair& pair) { return rules.add(pair); };
    const Status read =
        restore::read_base(destination_, catalog_, *base, key_, skip, take).status();
    if (read.ok()) return rules;
    if (read.code() == Code::kIo) return read;
  }
  return base_rules_;
}

// An event has whole records, so it is also of use after a missing one.
Result<MomentReader::KnownRules> MomentReader::read_newest_rules() {
  Result<KnownRules> known = read_newest_base();
  if (!known) return known;
  std::optional<uint64_t> offset = known->events.end();
  uint64_t reached_ms = known->base.time_ms;
  for (const backup::ChangeFile& file : catalog_.changes) {
    backup::RuleChanges rules;
    const auto skip = [](const backup::Change&) { return Status(); };
    const bool is_needed = offset && file.extends(known->base.revision);
    const Status read = is_needed
                            ? backup::read_changes(destination_, catalog_, file, key_, skip, &rules)
                            : Status();
    if (read.code() == Code::kIo) return read;
    if (!read.ok()) continue;
    reached_ms = std::max(reached_ms, file.time_ms);
    if (!is_needed) continue;
    if (rules.begin > *offset) known->is_complete = false;
    for (const kv::SystemEvent& event : rules.events) {
      if (Status s = event.end > *offset ? known->access.apply(event) : Status(); !s.ok()) return s;
    }
    offset = std::max(*offset, rules.end);
  }
  if (reached_ms < end_ms_) known->is_complete = false;
  return known;
}

Status MomentReader::read_own_revocations(EventSink sink) {
  const auto lacks = [](const std::string& after) {
    return Status(
        Code::kConflict,
        "the backup lacks changes of users, roles, service keys or quotas after " + after);
  };
  // Below feature level 11, only the bases have rules.
  const bool is_doubtful = has_rules_gap_ && base_rules_.events.end().has_value();
  if (is_newest_) return is_doubtful ? lacks(backup::time_text(rules_time_ms_)) : Status();
  const Result<KnownRules> newest = read_newest_rules();
  if (!newest) return newest.status();
  // A later base with the same rules proves that no change is missing.
  const bool has_later_base = newest->base.name() != chain_.base.name();
  if (has_rules_gap_ && (has_later_base ? newest->access != access_ : is_doubtful))
    return lacks(backup::time_text(rules_time_ms_));
  if (!newest->is_complete && newest->access.settings.revision != 0) return lacks("this moment");
  return revoke(newest->access, sink);
}

Status MomentReader::revoke(const AccessRules& later, EventSink sink) {
  for (kv::SystemEvent& event : revocations(access_, later)) {
    event.revision = revision_;
    has_revocations_ = true;
    if (Status s = access_.apply(event); !s.ok()) return s;
    if (Status s = sink(event); !s.ok()) return s;
  }
  return Status();
}

// A successor may have been restored from an earlier moment, so only its own changes count.
Result<AccessRules> MomentReader::with_changes_of(const backup::Catalog& successor) {
  const auto skip = [](const auto&) { return Status(); };
  MomentReader first(&destination_, successor, key_, {});
  first.chain_ = successor.chain_of(successor.bases.front());
  const Status read = first.read_base(skip, skip).status();
  if (read.code() == Code::kIo) return read;
  const AccessRules& before = first.base_rules_.access;
  // A restore and a recovery keep the secret, and any other cluster has its own.
  if (!read.ok() || before.settings.secret != access_.settings.secret) return access_;
  const Result<KnownRules> after = first.read_newest_rules();
  if (!after) return after.status();
  return access_.with_changes(before, after->access);
}

Status MomentReader::read_revocations(EventSink sink) {
  if (Status s = read_own_revocations(sink); !s.ok()) return s;
  for (const backup::Catalog& other : others_) {
    if (access_.settings.secret.empty() || other.cluster == catalog_.cluster ||
        other.keyspace != catalog_.keyspace || other.bases.empty() ||
        other.bases.front().time_ms < chain_.base.time_ms)
      continue;
    const Result<AccessRules> later = with_changes_of(other);
    if (Status s = later ? revoke(*later, sink) : later.status(); !s.ok()) return s;
  }
  return Status();
}

}  // namespace kvstore::restore
