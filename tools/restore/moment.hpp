// Chooses and reads the files of a backup that make up the state at one moment.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "backup/store.hpp"
#include "restore/access_rules.hpp"
#include "wire/snapshot_file.hpp"

namespace kvstore::restore {

// The highest revision that any file of the catalog covers.
uint64_t newest_revision(const backup::Catalog& catalog);
// The latest time of its bases and change files, or 0.
uint64_t newest_time_ms(const backup::Catalog& catalog);

// Set at most one field.  With neither, the moment is newest_revision(), with all changes of the
// rules that follow it.
struct Moment {
  std::optional<uint64_t> revision;
  // The state begins with the newest intact base that is not later than this time.  It ends before
  // the first later revision whose time is above it, unless that is wrong: see MomentFinder.
  std::optional<uint64_t> time_ms;
};

using PairSink = FunctionRef<Status(const wire::SnapshotPair& pair)>;
using EventSink = FunctionRef<Status(const kv::SystemEvent& event)>;

struct BaseFacts {
  uint32_t fingerprint = 0;
  bool is_node_encrypted = false;  // as in its header
  bool has_catalog = false;        // its cluster has had other keyspaces
};

// Reads and checks one base.  `stored` receives the bytes of the file, and `pairs` its content.
// Errors name the file.
Result<BaseFacts> read_base(backup::Destination& destination, const backup::Catalog& catalog,
                            const backup::BaseFile& base, const seal::KeyPtr& key,
                            tools::ByteSink stored, PairSink pairs);

// Lifecycle: call choose().  The other functions may be called within its attempt, and after it has
// succeeded.
class MomentReader {
 public:
  // `destination` must outlive the reader, and so must `others`, which are all folders in it. `key`
  // may be null.
  MomentReader(backup::Destination* destination, backup::Catalog catalog, seal::KeyPtr key,
               const Moment& moment, std::span<const backup::Catalog> others = {});

  // Chooses a chain and calls `attempt`, which must call read_changes() and read_base().  If one of
  // them finds an unusable file, repeats this without that file.  NOT_FOUND if no chain reaches the
  // moment; the message names the unusable files and the possible moments.
  Status choose(FunctionRef<Status()> attempt);

  // Delivers the changes between the base and the moment.  They are valid only if it succeeds.
  Status read_changes(backup::ChangeSink sink);
  Result<BaseFacts> read_base(tools::ByteSink stored, PairSink pairs);
  // Call it after both.  Delivers the changes of access rules and namespaces between the base and
  // the moment, but none after one that may be missing.
  Status read_rules(EventSink sink);
  // Call it last.  Delivers the revocations that followed the
  // moment.  CONFLICT if the backup lacks changes of the rules, before the moment or after it.
  Status read_revocations(EventSink sink);

  const backup::Chain& chain() const { return chain_; }
  // The errors of the files that were skipped.
  const std::vector<std::string>& skipped() const { return skipped_; }
  // These are set by read_changes().  The time is that of the last change, or of the base.
  uint64_t revision() const { return revision_; }
  uint64_t time_ms() const { return time_ms_; }
  uint64_t changes() const { return changes_; }
  // These are set by read_rules(), which also counts its events for time_ms().  The time is the
  // latest at which the cluster is known to have had the resulting rules.
  bool has_all_rules() const { return has_all_rules_; }
  uint64_t rules_time_ms() const { return has_all_rules_ ? time_ms_ : rules_time_ms_; }
  bool has_catalog() const { return has_catalog_; }  // as for its base
  // True if read_revocations() has delivered any.
  bool has_revocations() const { return has_revocations_; }

 private:
  // The rules of a file that read_changes() has read.  To bound the memory, its events are read
  // again if they are needed.
  struct FileRules {
    backup::ChangeFile file;
    backup::RuleChanges bounds;  // without events
    uint64_t events_end = 0;     // of its last event; 0: it has none
  };

  // The access rules after a base, and perhaps after some of the files that follow it.
  struct KnownRules {
    Status add(const wire::SnapshotPair& pair);

    AccessRules access;
    backup::BaseEvents events;
    backup::BaseFile base;
    bool is_complete = true;
  };

  Result<KnownRules> read_newest_base();
  Result<KnownRules> read_newest_rules();
  Status read_own_revocations(EventSink sink);
  Status revoke(const AccessRules& later, EventSink sink);
  Result<AccessRules> with_changes_of(const backup::Catalog& successor);
  Status find_early_revision();
  bool is_after_moment(const backup::Change& change) const;
  bool is_after_moment(const kv::SystemEvent& event) const;
  // Skips the file in later attempts if it is unusable.
  Status read_file(const backup::ChangeFile& file, backup::ChangeSink sink,
                   backup::RuleChanges* rules);

  backup::Destination& destination_;
  backup::Catalog catalog_;  // without the skipped files
  const std::span<const backup::Catalog> others_;
  const uint64_t end_ms_ = newest_time_ms(catalog_);
  const seal::KeyPtr key_;
  Moment moment_;
  const bool is_newest_ = !moment_.time_ms && !moment_.revision;
  backup::Chain chain_;
  std::vector<std::string> skipped_;
  uint64_t revision_ = 0, time_ms_ = 0, changes_ = 0;
  uint64_t last_revision_ = 0;   // like revision_, but includes revisions without recorded changes
  uint64_t early_revision_ = 0;  // see MomentFinder::finish()
  std::vector<FileRules> file_rules_;
  KnownRules base_rules_;
  AccessRules access_;             // at the moment
  bool lacks_last_rules_ = false;  // a skipped file had rules that no later revision follows
  bool has_all_rules_ = false, has_revocations_ = false, has_catalog_ = false;
  bool has_rules_gap_ = false;  // more is missing than the loss of the cluster explains
  uint64_t rules_time_ms_ = 0;
};

}  // namespace kvstore::restore
