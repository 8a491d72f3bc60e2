// The verbs of a mirror that are not steps: their requests, their responses, and the functions that
// serve them from a view.
#pragma once

#include <cstdint>
#include <string>

#include "kv/mirror/state.hpp"

namespace kvstore::kv {

// The usual size of a response.  A page of the feed can be twice as large, and then one record.
inline constexpr uint64_t kMirrorPageBytes = 4 << 20;

struct MirrorStatus : MirrorState {
  std::string cluster_id;
  uint64_t feature_level = 0;
  bool auth_on = false;
  FeedPosition head;          // the end of this store's own feed
  uint64_t oldest_event = 0;  // the lowest FeedPosition::events that its feed can continue
  uint64_t current_lag_ms = 0;
  uint64_t report_age_ms = 0;
  bool stores_plaintext = false;  // this node has no encryption at rest; older ones do not tell
  std::string put_error = {};     // why its alarms or quotas would refuse puts if it were a primary
  bool has_open_raft_port = false;  // through which auth could be bypassed
  bool allows_plaintext = false;    // auth.allow_plaintext
  uint64_t catalog_version = 0;
  uint64_t rules_revision = 0;
  uint64_t cluster_rules_revision =
      0;  // that of `default`, as far as this keyspace has followed it

  bool has_running_mirror() const {
    return !report.mirror.empty() && report_age_ms < kMirrorSilenceMs;
  }

  static void fields(auto& self, const auto& visit) {
    visit("cluster_id", self.cluster_id);
    MirrorState::fields(self, visit);
    visit("lag_ms", self.current_lag_ms);
    visit("report_age_ms", self.report_age_ms);
    visit("head", self.head);
    visit("oldest_event", self.oldest_event);
    visit("feature_level", self.feature_level);
    visit("auth_on", self.auth_on);
    visit("stores_plaintext", self.stores_plaintext);
    visit("lineage", self.lineage);
    visit("peer_lineage", self.peer_lineage);
    visit("put_error", self.put_error);
    visit("open_raft_port", self.has_open_raft_port);
    visit("allow_plaintext", self.allows_plaintext);
  }
  static void added_fields(auto& self, const auto& visit) {
    visit("catalog_version", self.catalog_version);
    visit("rules_revision", self.rules_revision);
    visit("cluster_rules_revision", self.cluster_rules_revision);
  }
};

// The part of a status that only the node knows.
struct MirrorNode {
  std::string cluster_id = {};
  uint64_t quota_bytes = 0;  // for its data and history; 0: none
  bool has_open_raft_port = false;
  bool allows_plaintext = false;
  bool stores_plaintext = false;
  bool is_copy = false;  // a mirror has created it, so it is `copying` before its first step
};
Result<MirrorStatus> read_mirror_status(View& view, uint64_t unix_time_ms,
                                        const MirrorNode& node = {});

struct FeedPage {
  std::string records;
  FeedPosition next;
  uint64_t next_change = 0;  // not 0: next.revision is incomplete, and continues at this change
  FeedPosition head;
  uint64_t version = 0;  // MirrorState::version of the source
  uint64_t compacted_revision = 0;
  uint64_t cluster_rules_revision = 0;  // see MirrorStatus

  static void fields(auto& self, const auto& visit) {
    visit("records_base64", self.records);
    visit("next", self.next);
    visit("next_change", self.next_change);
    visit("head", self.head);
    visit("version", self.version);
    visit("compacted_revision", self.compacted_revision);
  }
  static void added_fields(auto& self, const auto& visit) {
    visit("cluster_rules_revision", self.cluster_rules_revision);
  }
};

struct FeedQuery {
  static constexpr const char* kVerb = "feed";
  using Response = FeedPage;
  FeedPosition from = {};
  uint64_t change = 0;    // FeedPage::next_change
  Strings prefixes = {};  // only the changes of these keys, and the events of leases
  // Only the events of the access rules and of namespaces.  Only `events` of the positions is used.
  bool only_rules = false;

  static void fields(auto& self, const auto& visit) {
    visit("from", self.from);
    visit("change", self.change);
    visit("prefixes_base64", self.prefixes);
    visit("only_rules", self.only_rules);
  }
};
// Errors: COMPACTED if records after `from` are gone; CONFLICT with kMirrorDiverged if the store
// never was at `from`; UNSUPPORTED below kMirrorLevel.
Result<FeedPage> serve_query(View& view, const FeedQuery& query);
// Returns the end of the feed.
Result<FeedPosition> read_feed_head(View& view);

struct DataPage {
  std::string data;
  std::string next;  // DigestQuery: the start of the next page; empty: this is the last

  static void fields(auto& self, const auto& visit) {
    visit("data_base64", self.data);
    visit("next_base64", self.next);
  }
};

// Asks for a page of the value that a key had at a revision.
struct ValueQuery {
  static constexpr const char* kVerb = "value";
  using Response = DataPage;
  std::string key = {};
  uint64_t revision = 0;
  uint64_t offset = 0;

  static void fields(auto& self, const auto& visit) {
    visit("key_base64", self.key);
    visit("revision", self.revision);
    visit("offset", self.offset);
  }
};
Result<DataPage> serve_query(View& view, const ValueQuery& query);

// Asks for the keys with a prefix at a revision, in order.  Each is a KeyChange without an origin,
// whose value is replaced with its digest.
struct DigestQuery {
  static constexpr const char* kVerb = "digest";
  using Response = DataPage;
  uint64_t revision = 0;
  std::string prefix = {};
  std::string start = {};

  static void fields(auto& self, const auto& visit) {
    visit("revision", self.revision);
    visit("prefix_base64", self.prefix);
    visit("start_base64", self.start);
  }
};
Result<DataPage> serve_query(View& view, const DigestQuery& query);
std::string digest_of_value(Bytes value);

// Adds `data` to an upload, from the start of a part on.  Empty `data` removes the upload.
struct UploadRequest {
  static constexpr const char* kVerb = "upload";
  uint64_t upload_id = 0;
  uint64_t offset = 0;
  std::string data = {};

  static void fields(auto& self, const auto& visit) {
    visit("upload_id", self.upload_id);
    visit("offset", self.offset);
    visit("data_base64", self.data);
  }
};

// The response to a step or an upload.
struct StepResponse {
  bool is_complete = true;  // see ApplyStep

  static void fields(auto& self, const auto& visit) { visit("complete", self.is_complete); }
};

}  // namespace kvstore::kv
