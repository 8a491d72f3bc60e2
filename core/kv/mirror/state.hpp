// The role of a store among its copies.  README.md describes the transitions.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <string>

#include "kv/mirror/feed.hpp"
#include "kv/mirror/lineage.hpp"
#include "kv/store.hpp"

namespace kvstore::kv {

// Only a primary accepts writes.
enum class MirrorRole : uint8_t {
  kPrimary,
  kCopying,  // waits for the first base of its source, and serves its old state until then
  kStandby,
  kDemoted,  // was the primary until a planned switch, and does not follow the new one yet
  kFenced,   // another store was promoted in its place or its primary's, and may lack its writes
};
constexpr std::array<const char*, 5> names_of(MirrorRole) {
  return {"primary", "copying", "standby", "demoted", "fenced"};
}

// How a store became a primary.
enum class Promotion : uint8_t {
  kNone,
  kSwitch,    // with everything that its source had
  kFailover,  // in place of a source that was lost
  kDetach,    // as an independent copy
};
constexpr std::array<const char*, 4> names_of(Promotion) {
  return {"none", "switch", "failover", "detach"};
}

constexpr Timeline::Cause cause_of(Promotion promotion) {
  return static_cast<Timeline::Cause>(promotion);
}
static_assert(cause_of(Promotion::kDetach) == Timeline::Cause::kDetach);

// The feature level from which a transaction that only reads is subject to check_readable().
inline constexpr uint32_t kFencedReadsLevel = 20;

inline constexpr uint64_t kMirrorPrefixesMax = 64;
inline constexpr uint64_t kMirrorChainMax = 16;
inline constexpr uint64_t kMirrorTextBytesMax = 4096;  // for each string of a MirrorState
// After this time without a report, another mirror may take over.
inline constexpr uint64_t kMirrorSilenceMs = 5'000;

// The other store: the source of a standby, the successor of a former primary, or the former source
// of a primary.
struct MirrorPeer {
  std::string id = {};       // its cluster id
  std::string address = {};  // for messages
  Strings upstream = {};     // the ids of its source, of that one's source, and so on
  Strings prefixes = {};     // only these keys are copied; empty: all
  bool own_rules = false;    // access rules and namespaces are not copied

  bool operator==(const MirrorPeer&) const = default;
  static void fields(auto& self, const auto& visit) {
    visit("cluster_id", self.id);
    visit("address", self.address);
    visit("upstream", self.upstream);
    visit("prefixes_base64", self.prefixes);
    visit("own_rules", self.own_rules);
  }
};

// The mirror's last report.
struct MirrorReport {
  std::string mirror = {};  // unique to its process; empty: it has stopped
  uint64_t source_revision = 0;
  uint64_t lag_ms = 0;  // the standby has every write that the source acknowledged this long ago
  uint64_t copied_bytes = 0;  // of the base that it is copying
  std::string error = {};     // why it makes no progress
  uint64_t source_compacted_revision = 0;
  bool has_diverged = false;  // the source was seen to lack changes that the standby has

  // Only in `default`.  The structs that contain a report encode these.
  uint64_t cluster_lag_ms = 0;  // the worst of the other keyspaces, and of their list
  std::string missing = {};     // the keyspaces that the standby lacks, with commas; see sites.hpp

  static void fields(auto& self, const auto& visit) {
    visit("mirror", self.mirror);
    visit("source_revision", self.source_revision);
    visit("lag_ms", self.lag_ms);
    visit("copied_bytes", self.copied_bytes);
    visit("error", self.error);
    visit("source_compacted_revision", self.source_compacted_revision);
    visit("diverged", self.has_diverged);
  }
};

// Key "mirror".  A store without it is a primary.
struct MirrorState {
  MirrorRole role = MirrorRole::kPrimary;
  uint64_t version = 0;  // increases with each change of the role, the epoch or the peer
  uint64_t epoch = 0;    // increases with each promotion, and passes from a source to its standbys
  Promotion promotion = Promotion::kNone;
  MirrorPeer peer;
  FeedPosition position;  // in the feed of the peer; for a primary: at its promotion
  FeedPosition handover;  // in this store's own feed, at its last promotion or demotion
  MirrorReport report;
  uint64_t report_time_ms = 0;      // Unix time
  uint64_t report_log_time_ms = 0;  // log time
  bool is_whole = false;            // it is `default`, and its mirror covers all keyspaces

  // Key "lineage".  They are empty if the version has changed below kLineageLevel.
  Lineage lineage;       // of its data; a standby may not have reached the last timelines yet
  Lineage peer_lineage;  // for a primary: of the one that it replaced

  // Fills both lineages, as far as the other members tell them.  `cluster_id` is this store's.
  void complete_lineages(const std::string& cluster_id);
  // Returns false if its data is of another history, which a base will replace.
  bool has_data_of_peer() const { return role == MirrorRole::kStandby || position.revision != 0; }
  // Returns false while it waits for a base, unless it has an earlier state of the same data.
  bool can_take_over() const {
    return role != MirrorRole::kCopying || find_fork(lineage, peer_lineage).is_known;
  }
  bool is_primary() const { return role == MirrorRole::kPrimary; }
  bool follows() const { return role == MirrorRole::kCopying || role == MirrorRole::kStandby; }
  // Returns the time since the last report.
  uint64_t silence_ms(uint64_t unix_time_ms) const;
  // Returns the reported lag, which grows while the mirror is silent.  0 for a primary.
  uint64_t lag_ms(uint64_t unix_time_ms) const;
  // Likewise, for the keyspace of the cluster that is furthest behind.
  uint64_t cluster_lag_ms(uint64_t unix_time_ms) const;
  // Returns the error for a client's write, or OK for a primary.
  Status check_writable() const;
  // Returns the error for a client that creates, changes or deletes a keyspace.
  Status check_catalog_writable() const { return is_whole ? check_writable() : Status(); }
  // Returns the error for a read that does not ask for stale data.  It is OK unless the store is
  // fenced, or has rejoined and still has its old keys.
  Status check_readable() const;
  // Returns the cluster ids of the former primaries whose history this primary continues through
  // planned switches alone: that of `epoch` - 1, that of `epoch` - 2, and so on.
  Strings predecessors() const;
  // Returns the value of X-Kvstore-Site; see docs/reference/standbys.md.
  std::string site_text(bool with_predecessors) const;

  static void fields(auto& self, const auto& visit) {
    visit("role", self.role);
    visit("version", self.version);
    visit("epoch", self.epoch);
    visit("promotion", self.promotion);
    visit("peer", self.peer);
    visit("position", self.position);
    visit("handover", self.handover);
    visit("report", self.report);
    visit("report_time_ms", self.report_time_ms);
    visit("report_log_time_ms", self.report_log_time_ms);
  }
  static void cluster_fields(auto& self, const auto& visit) {
    visit("whole", self.is_whole);
    visit("cluster_lag_ms", self.report.cluster_lag_ms);
    visit("missing", self.report.missing);
  }
};
using MirrorStatePtr = std::shared_ptr<const MirrorState>;
inline constexpr Bytes kMirrorKey = "mirror";
inline constexpr Bytes kLineageKey = "lineage";

// Returns CatalogChange::stamp.  Both numbers only grow, so their sum changes whenever one does.
inline uint64_t catalog_stamp(uint64_t rules_revision, const MirrorState& role, uint32_t level) {
  return rules_revision + (level >= kWholeStandbyLevel ? role.version : 0);
}

std::string encode_mirror_state(const MirrorState& state);
std::string encode_lineages(const MirrorState& state);
// These return CORRUPT if a record is malformed.  An empty one counts as absent.
Result<MirrorState> decode_mirror_state(Bytes state_record, Bytes lineage_record = {});
Result<MirrorState> read_mirror_state(View& view);

// Returns the state of a store that continues at `revision` from a backup of `cluster_id`, which
// ends at `parent_revision`.
MirrorState restored_mirror_state(MirrorState saved, const std::string& cluster_id,
                                  uint64_t parent_revision, uint64_t revision);

}  // namespace kvstore::kv
