// The status, values and digests.  feed_reader.cpp serves the feed.
#include "kv/mirror/queries.hpp"

#include <kvstore/sdk/text/prefix.hpp>

#include "kv/auth/records.hpp"
#include "kv/commands/fingerprint.hpp"
#include "kv/commands/validate.hpp"
#include "kv/mirror/event_log.hpp"
#include "kv/read/reader.hpp"
#include "kv/records/system_records.hpp"

namespace kvstore::kv {
namespace {

constexpr uint64_t kDigestReadBytesMax = 32 << 20;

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

}  // namespace

Result<MirrorStatus> read_mirror_status(View& view, uint64_t unix_time_ms) {
  const Result<MirrorState> state = read_mirror_state(view);
  const Result<uint32_t> level = read_feature_level(view);
  const Result<auth::Settings> rules = read_system(view, auth::kSettingsKey, auth::decode_settings);
  const Result<FeedPosition> head = read_feed_head(view);
  const Result<EventBounds> events = read_event_bounds(view);
  for (Status s :
       {state.status(), level.status(), rules.status(), head.status(), events.status()}) {
    if (!s.ok()) return s;
  }
  return MirrorStatus{*state,
                      {},
                      *level,
                      rules->mode == auth::Mode::kOn,
                      *head,
                      events->begin,
                      state->lag_ms(unix_time_ms),
                      state->silence_ms(unix_time_ms)};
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
