// The commands of a mirror.  Each is also the request of the verb "mirror." + kVerb.
//
// A step names the MirrorState::version that its sender saw.  At another version it fails with
// kMirrorChanged, so a late retry or a second sender changes nothing.
#pragma once

#include <cstdint>
#include <string>
#include <variant>

#include "kv/mirror/state.hpp"

namespace kvstore::kv {

// Makes the store follow `peer`, or updates what it knows about its source.
struct FollowStep {
  static constexpr const char* kVerb = "follow";
  uint64_t version = 0;
  MirrorPeer peer = {};
  uint64_t epoch = 0;
  // The head of the source.  For a demoted store that follows its successor: that one's handover.
  FeedPosition position = {};
  bool force = false;     // a base will replace the data, wherever it came from
  Lineage lineage = {};   // of the source
  bool is_whole = false;  // see MirrorState; it stays set while the source stays the same

  static void fields(auto& self, const auto& visit) {
    visit("version", self.version);
    visit("peer", self.peer);
    visit("epoch", self.epoch);
    visit("position", self.position);
    visit("force", self.force);
  }
  static void added_fields(auto& self, const auto& visit) { visit("lineage", self.lineage); }
  static void cluster_fields(auto& self, const auto& visit) { visit("whole", self.is_whole); }
};

// Replaces the state with the base (base.hpp) in an upload.
struct InstallStep {
  static constexpr const char* kVerb = "install";
  uint64_t version = 0;
  uint64_t upload_id = 0;
  uint64_t upload_bytes = 0;

  static void fields(auto& self, const auto& visit) {
    visit("version", self.version);
    visit("upload_id", self.upload_id);
    visit("upload_bytes", self.upload_bytes);
  }
};

// Applies the records of the source's feed that follow `from`.  They are those of the upload, if
// there is one, and then `records`.  They must end with a whole revision.  Unless the result has
// `succeeded`, only the first revisions were applied.
struct ApplyStep {
  static constexpr const char* kVerb = "apply";
  uint64_t version = 0;
  FeedPosition from = {};
  std::string records = {};
  uint64_t upload_id = 0;
  uint64_t upload_bytes = 0;

  static void fields(auto& self, const auto& visit) {
    visit("version", self.version);
    visit("from", self.from);
    visit("records_base64", self.records);
    visit("upload_id", self.upload_id);
    visit("upload_bytes", self.upload_bytes);
  }
};
// A revision above one of these limits is INVALID with kTxnTooLarge.  Only a base can bring it.
inline constexpr uint64_t kApplyChangesMax = 250'000;
inline constexpr uint64_t kApplyBytesMax = 256 << 20;  // of new values, and of the replaced ones

// Records a report.  Fails with kMirrorRunning while another mirror reports.
struct ReportStep {
  static constexpr const char* kVerb = "report";
  uint64_t version = 0;
  MirrorReport report = {};
  bool stops = false;  // another mirror may take over at once

  static void fields(auto& self, const auto& visit) {
    visit("version", self.version);
    visit("report", self.report);
    visit("stops", self.stops);
  }
  static void cluster_fields(auto& self, const auto& visit) {
    visit("cluster_lag_ms", self.report.cluster_lag_ms);
    visit("missing", self.report.missing);
  }
};

// Ends the writes of a primary.  If `epoch` is above its own, `peer` has already replaced it.
// Otherwise this begins a planned switch to `peer`.  With a lineage, any store can be fenced.
struct DemoteStep {
  static constexpr const char* kVerb = "demote";
  uint64_t version = 0;
  MirrorPeer peer = {};
  uint64_t epoch = 0;
  Lineage lineage = {};   // of the peer
  bool is_whole = false;  // see MirrorState
  // A switch of a whole cluster begins only if the catalog has this version.
  uint64_t catalog_version = 0;

  static void fields(auto& self, const auto& visit) {
    visit("version", self.version);
    visit("peer", self.peer);
    visit("epoch", self.epoch);
  }
  static void added_fields(auto& self, const auto& visit) { visit("lineage", self.lineage); }
  static void cluster_fields(auto& self, const auto& visit) {
    visit("whole", self.is_whole);
    visit("catalog_version", self.catalog_version);
  }
};

// Makes the store a primary.  A switch needs a standby that has reached `position`.  A failover
// raises the revision by at least kRevisionGap.
struct PromoteStep {
  static constexpr const char* kVerb = "promote";
  uint64_t version = 0;
  Promotion promotion = Promotion::kNone;
  FeedPosition position = {};
  // Not 0: a failover also passes this revision of another store, and works on a primary too.
  uint64_t above_revision = 0;
  // As in DemoteStep.  A slow mirror may still create a keyspace that the source has deleted.
  bool is_whole = false;
  uint64_t catalog_version = 0;

  static void fields(auto& self, const auto& visit) {
    visit("version", self.version);
    visit("promotion", self.promotion);
    visit("position", self.position);
  }
  static void added_fields(auto& self, const auto& visit) {
    visit("above_revision", self.above_revision);
  }
  static void cluster_fields(auto& self, const auto& visit) {
    visit("whole", self.is_whole);
    visit("catalog_version", self.catalog_version);
  }
};

// The indexes are encoded.
using MirrorStep =
    std::variant<FollowStep, InstallStep, ApplyStep, ReportStep, DemoteStep, PromoteStep>;

// From kLineageLevel on, the node that receives a change of the role adds these to it.
struct StepInputs {
  std::string cluster_id = {};  // empty: the step has format 1, and drops the lineages
  uint64_t random = 0;

  static void fields(auto& self, const auto& visit) {
    visit("cluster_id", self.cluster_id);
    visit("random", self.random);
  }
};

// Returns true if the step must be encoded with inputs, in a store of this feature level.
bool needs_inputs(const MirrorStep& step, uint32_t feature_level);
std::string encode_mirror_step(const MirrorStep& step, const StepInputs& inputs = {});
Result<MirrorStep> decode_mirror_step(Bytes bytes, StepInputs* inputs = nullptr);
uint32_t level_of_mirror_step(Bytes encoded);

}  // namespace kvstore::kv
