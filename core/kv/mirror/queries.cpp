// The status, values and digests.  feed_reader.cpp serves the feed.
#include "kv/mirror/queries.hpp"

#include <kvstore/sdk/text/prefix.hpp>

#include <fmt/format.h>

#include "kv/auth/records.hpp"
#include "kv/commands/fingerprint.hpp"
#include "kv/commands/validate.hpp"
#include "kv/mirror/event_log.hpp"
#include "kv/read/reader.hpp"
#include "kv/records/alarms.hpp"
#include "kv/records/catalog_record.hpp"
#include "kv/records/namespace_records.hpp"
#include "kv/records/system_records.hpp"

namespace kvstore::kv {
namespace {

constexpr uint64_t kDigestReadBytesMax = 32 << 20;
constexpr uint64_t kQuotaMarginDivisor = 20;

Result<uint64_t> resolve_in(View& view, uint64_t revision) {
  const Result<Revisions> revisions = read_revisions(view);
  return revisions ? resolve_revision(*revisions, revision) : revisions.status();
}

std::string digest_of(const ContentHash& hash) {
  const Fingerprint sum = hash.sum();
  std::string digest;
  append_be64(&digest, sum.high);
  append_be64(&digest, sum.low);
  return digest;
}

// A standby takes all that its source has, so it can be far above its quotas.
Result<std::string> read_put_error(View& view, const MirrorState& state, uint64_t quota_bytes) {
  const Result<Alarms> alarms = read_system(view, kAlarmsKey, decode_alarms);
  const Result<MachineRecord> machine = read_system(view, kMachineKey, decode_machine);
  const Result<StoreUsage> usage = read_store_usage(view);
  Result<std::vector<Namespace>> spaces =
      state.peer.own_rules ? read_namespaces(view) : std::vector<Namespace>();
  for (Status s : {alarms.status(), machine.status(), usage.status(), spaces.status()}) {
    if (!s.ok()) return s;
  }
  if (Status s = check_growth(*alarms); !s.ok()) return std::string(s.message());
  // The first put that does not fit raises an alarm, which stops all others.
  const uint64_t margin = state.is_primary() ? 0 : quota_bytes / kQuotaMarginDivisor;
  if (quota_bytes != 0 && usage->space.bytes + machine->history_bytes + margin >= quota_bytes) {
    return fmt::format(
        "its data and history leave too little of the quota of {} bytes: raise limits.quota_bytes",
        quota_bytes);
  }
  // Any user can read the status, so it names no prefix and no usage.
  spaces->push_back(usage->space);
  for (const Namespace& space : *spaces) {
    const bool has_all_keys = space.keys_max != 0 && space.keys >= space.keys_max;
    if (!has_all_keys && (space.bytes_max == 0 || space.bytes < space.bytes_max)) continue;
    return fmt::format("{} has reached its quota of {}: raise the quota",
                       space.prefix.empty() ? "the keyspace" : "a namespace",
                       has_all_keys ? "keys" : "bytes");
  }
  return std::string();
}

}  // namespace

Result<MirrorStatus> read_mirror_status(View& view, uint64_t unix_time_ms, const MirrorNode& node) {
  Result<MirrorState> state = read_mirror_state(view);
  const Result<uint32_t> level = read_feature_level(view);
  const Result<auth::Settings> rules = read_system(view, auth::kSettingsKey, auth::decode_settings);
  const Result<FeedPosition> head = read_feed_head(view);
  const Result<EventBounds> events = read_event_bounds(view);
  const Result<CatalogRecordPtr> catalog = read_catalog_record(view);
  const Result<auth::DirectoryState> directory =
      read_system(view, auth::kDirectoryStateKey, auth::decode_directory_state);
  for (Status s : {state.status(), level.status(), rules.status(), head.status(), events.status(),
                   catalog.status(), directory.status()}) {
    if (!s.ok()) return s;
  }
  const Result<std::string> put_error = read_put_error(view, *state, node.quota_bytes);
  if (!put_error) return put_error.status();
  if (node.is_copy && state->version == 0) {
    state->role = MirrorRole::kCopying;
    state->report_time_ms = unix_time_ms;
  }
  state->complete_lineages(node.cluster_id);
  return MirrorStatus{*state,
                      node.cluster_id,
                      *level,
                      rules->mode == auth::Mode::kOn,
                      *head,
                      events->begin,
                      state->lag_ms(unix_time_ms),
                      state->silence_ms(unix_time_ms),
                      node.stores_plaintext,
                      *put_error,
                      node.has_open_raft_port,
                      node.allows_plaintext,
                      (*catalog)->version,
                      rules->revision,
                      directory->version};
}

Result<DataPage> serve_query(View& view, const ValueQuery& query) {
  if (Status s = validate_range({Range::Kind::kKey, query.key, {}}); !s.ok()) return s;
  const Result<uint64_t> at = resolve_in(view, query.revision);
  if (!at) return at.status();
  DataPage page;
  const Status read = read_value(view, *at, query.key, query.offset, kMirrorPageBytes,
                                 [&page](Bytes piece) { page.data += piece; });
  if (read.code() == Code::kNotFound)
    return Status(read.code(), "the key does not exist at revision " + std::to_string(*at));
  if (!read.ok()) return read;
  return page;
}

Result<DataPage> serve_query(View& view, const DigestQuery& query) {
  const Result<uint64_t> at = resolve_in(view, query.revision);
  if (!at) return at.status();
  Range range{Range::Kind::kUntil, std::max(query.prefix, query.start),
              sdk::end_of_prefix(query.prefix)};
  if (range.end.empty()) range.kind = Range::Kind::kFrom;
  DataPage page;
  const auto add = [&page](const ItemView& item, Bytes digest) {
    append_feed_record(KeyChange{item.mod_revision,
                                 {},
                                 item.key,
                                 item.version,
                                 item.create_revision,
                                 item.lease,
                                 item.ttl_ms,
                                 digest},
                       &page.data);
  };
  // The sink must not use the view, so a value in parts ends the page, and is read afterwards.
  std::string large_key;
  ItemView large;
  const auto take = [&](const ItemView& item) {
    if (item.in_parts) {
      large = item;
      large.key = large_key.assign(item.key);
      return false;
    }
    add(item, digest_of_value(item.value));
    return page.data.size() < kMirrorPageBytes;
  };
  Result<ScanResult> scanned = scan_items(view, *at, range, 0, 0, kDigestReadBytesMax, take);
  if (!scanned) return scanned.status();
  if (scanned->more) page.next = std::move(scanned->cursor);
  if (!large.in_parts) return page;
  ContentHash hash;
  const Status read =
      read_value(view, *at, large.key, 0, UINT64_MAX, [&hash](Bytes part) { hash.add(part); });
  if (!read.ok()) return read;
  add(large, digest_of(hash));
  return page;
}

std::string digest_of_value(Bytes value) {
  ContentHash hash;
  hash.add(value);
  return digest_of(hash);
}

}  // namespace kvstore::kv
