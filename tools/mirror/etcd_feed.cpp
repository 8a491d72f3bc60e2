#include "mirror/etcd_feed.hpp"

#include <etcd/kv.pb.h>
#include <etcd/lease.pb.h>
#include <fmt/format.h>

#include "kv/apply/replayer.hpp"
#include "kv/records/lease_records.hpp"
#include "mirror/etcd_leases.hpp"
#include "mirror/upload.hpp"

namespace kvstore::mirror {
namespace {

namespace pb = etcdserverpb;

constexpr std::chrono::seconds kLeaseComparisonInterval{1};
constexpr uint64_t kEtcdRevisionBytesMax = 24 << 20;
// With more unread responses, a live watch may have fallen behind.
constexpr uint64_t kLiveRevisionsMax = 100;

Error base_needed(std::string why) {
  return refusal(std::move(why), "compacted");
}

}  // namespace

client::Result<pb::ResponseHeader> read_etcd_header(etcd::Client& client, uint64_t revision) {
  pb::RangeRequest request;
  request.set_key("health");
  request.set_count_only(true);
  request.set_revision(static_cast<int64_t>(revision));
  const auto response = client.call<pb::RangeResponse>("/etcdserverpb.KV/Range", request);
  if (!response) return response.error();
  if (Failure failed = client.check_cluster(response->header().cluster_id())) return *failed;
  return response->header();
}

std::string etcd_id(const pb::ResponseHeader& header) {
  return fmt::format("etcd-{:x}", header.cluster_id());
}

kv::KeyChange change_of(const mvccpb::KeyValue& pair) {
  return {.revision = static_cast<uint64_t>(pair.mod_revision()),
          .key = pair.key(),
          .version = static_cast<uint64_t>(pair.version()),
          .create_revision = static_cast<uint64_t>(pair.create_revision()),
          .lease = static_cast<uint64_t>(pair.lease()),
          .value = pair.value()};
}

Failure EtcdFeed::open(const kv::FeedQuery& query) {
  prefixes_ = query.prefixes;
  page_.next = query.from;
  const auto listed = standby_.client().list_leases();
  if (!listed) return listed.error();
  for (const client::Lease& lease : listed->leases) leases_.insert(lease.id);
  return open_watch();
}

// Each revision of etcd has a change, so a watch on all keys shows its own progress and any gap.
Failure EtcdFeed::open_watch() {
  changes_.clear();
  key_hashes_.clear();
  is_live_ = false;
  pb::WatchRequest request;
  pb::WatchCreateRequest& create = *request.mutable_create_request();
  create.set_key(std::string(1, '\0'));
  create.set_range_end(create.key());
  create.set_start_revision(static_cast<int64_t>(page_.next.revision + 1));
  create.set_fragment(fragmented_from_ != 0);
  const Failure failed = watch_.open_stream("/etcdserverpb.Watch/Watch");
  return failed ? failed : watch_.send(request);
}

client::Result<kv::FeedPage> EtcdFeed::read() {
  if (Failure failed = compare_leases()) return *failed;
  // This revision includes the deletions of the leases that have ended.
  const auto header = read_etcd_header(calls_);
  if (!header) return header.error();
  const auto head = static_cast<uint64_t>(header->revision());
  const uint64_t before = page_.next.revision;
  if (head < before) return refusal("the revision of etcd has decreased", "mirror_changed");
  for (read_bytes_ = 0; page_.next.revision < head;) {
    if (read_bytes_ >= kv::kMirrorPageBytes && page_.next.revision != before) break;
    if (Failure failed = receive()) return *failed;
  }
  if (Failure failed = find_compacted_revision(std::max(head, page_.next.revision))) return *failed;
  if (page_.next.revision != before) {
    // A watch of etcd 3.4 that is behind omits the deletions of the compacted revision.
    const bool was_behind =
        std::exchange(has_caught_up_, false) || head - before > kLiveRevisionsMax;
    if (was_behind && page_.compacted_revision > before)
      return base_needed(fmt::format("etcd has compacted revision {}", before + 1));
    kv::append_feed_record(page_.next, &page_.records);
  }
  if (page_.next.revision >= head) {
    for (const uint64_t id : std::exchange(ended_, {})) set_lease(id, 0);
  }
  page_.head = {.revision = head};
  return std::exchange(page_, {{}, page_.next, 0, {}, 0, page_.compacted_revision});
}

// No call returns it, so this bisects.  The first probe is the last result.
Failure EtcdFeed::find_compacted_revision(uint64_t head) {
  uint64_t& low = page_.compacted_revision;
  for (uint64_t high = head, probe = low; low < high; probe = low + (high - low) / 2) {
    Failure failed = failure_of(read_etcd_header(calls_, std::max<uint64_t>(probe, 1)));
    if (failed && failed->code != "compacted") return failed;
    if (failed) {
      low = probe + 1;
    } else {
      high = probe;
    }
  }
  return std::nullopt;
}

// A watch shows neither the grants nor the ends of leases.
Failure EtcdFeed::compare_leases() {
  if (std::chrono::steady_clock::now() < next_comparison_) return std::nullopt;
  const auto listed = list_etcd_leases(calls_);
  if (!listed) return listed.error();
  std::set<uint64_t> differing = leases_;
  for (const uint64_t id : *listed) {
    if (differing.erase(id) == 0) differing.insert(id);
  }
  for (const uint64_t id : differing) {
    if (ended_.contains(id)) continue;
    const client::Result<uint64_t> ttl_ms = lease_ttl_ms(id);
    if (!ttl_ms) return ttl_ms.error();
    if (*ttl_ms != 0) set_lease(id, *ttl_ms);
    if (*ttl_ms == 0 && leases_.contains(id)) ended_.insert(id);
  }
  next_comparison_ = std::chrono::steady_clock::now() + kLeaseComparisonInterval;
  return std::nullopt;
}

// Returns 0 if etcd's leader does not have the lease.
client::Result<uint64_t> EtcdFeed::lease_ttl_ms(uint64_t id) {
  if (id > INT64_MAX)
    return base_needed(fmt::format("lease {} has a negative id", static_cast<int64_t>(id)));
  const auto lease = read_etcd_lease(calls_, id, /*with_keys=*/false);
  if (!lease) return lease.error();
  return static_cast<uint64_t>(lease->grantedttl()) * 1000;
}

// A TTL of 0 removes the lease.
void EtcdFeed::set_lease(uint64_t id, uint64_t ttl_ms) {
  kv::SystemEvent event{page_.next.revision, ++page_.next.events};
  event.add(kv::lease_key(id), ttl_ms == 0 ? "" : kv::encode_lease({ttl_ms, 1}));
  kv::append_feed_record(event, &page_.records);
  leases_.erase(id);
  if (ttl_ms != 0) leases_.insert(id);
}

Failure EtcdFeed::receive() {
  if (watch_.is_left_behind()) return open_watch();  // its member may hang
  pb::WatchResponse response;
  const auto received = watch_.receive(&response, patience_);
  // Fragments are the last resort: etcd's time to cut them grows with the square of their events.
  const uint64_t awaited = page_.next.revision + 1;
  const bool is_too_large = !received && received.error().code == "too_large";
  if (is_too_large && fragmented_from_ == 0) {
    fragmented_from_ = awaited;
    return open_watch();
  }
  if (!received && !is_too_large) return received.error();
  if (is_too_large ||
      (*received == etcd::Client::Received::kNothingYet && fragmented_from_ == awaited))
    return base_needed(fmt::format("etcd's watch does not deliver the large revision {}", awaited));
  if (response.compact_revision() != 0)
    return base_needed(fmt::format("etcd has compacted revision {}", awaited));
  if (*received != etcd::Client::Received::kMessage || response.canceled()) {
    return Error{client::ErrorKind::kUnreachable, "connection_lost",
                 response.canceled() ? "etcd has cancelled the watch: " + response.cancel_reason()
                                     : "etcd's watch does not deliver its changes"};
  }
  if (Failure failed = watch_.check_cluster(response.header().cluster_id())) return failed;
  for (const mvccpb::Event& event : response.events()) {
    if (Failure failed = take(event)) return failed;
  }
  if (!response.fragment()) end_revision();
  if (!is_live_ && !response.events().empty()) has_caught_up_ = true;
  is_live_ = static_cast<uint64_t>(response.header().revision()) <= page_.next.revision;
  return std::nullopt;
}

Failure EtcdFeed::take(const mvccpb::Event& event) {
  kv::KeyChange change = change_of(event.kv());
  if (change.revision != page_.next.revision + 1) end_revision();
  if (change.revision != page_.next.revision + 1)
    return base_needed(
        fmt::format("etcd's watch has skipped revision {}", page_.next.revision + 1));
  if (!key_hashes_.insert(std::hash<Bytes>()(change.key)).second)
    return base_needed(fmt::format("revision {} changes a key twice", change.revision));
  if (key_hashes_.size() > kv::kApplyChangesMax || changes_.size() > kEtcdRevisionBytesMax)
    return base_needed(fmt::format("revision {} is too large for one step", change.revision));
  read_bytes_ += event.ByteSizeLong();
  if (!kv::is_selected(prefixes_, change.key)) return std::nullopt;
  ended_.erase(change.lease);  // its id may have been granted again
  if (change.lease != 0 && !leases_.contains(change.lease)) {
    const client::Result<uint64_t> ttl_ms = lease_ttl_ms(change.lease);
    if (!ttl_ms) return ttl_ms.error();
    set_lease(change.lease, *ttl_ms != 0 ? *ttl_ms : kv::kUnknownLeaseTtlMs);
    if (*ttl_ms == 0) next_comparison_ = {};  // the key must not expire if etcd keeps it
  }
  if (change.value.size() > kv::kPartBytes) {
    Upload upload(&standby_);
    Failure failed = upload.append(std::exchange(change.value, {}));
    if (failed || (failed = upload.finish())) return failed;
    change.upload_id = upload.id();
    change.large_bytes = upload.bytes();
  }
  kv::append_feed_record(change, &changes_);
  return std::nullopt;
}

void EtcdFeed::end_revision() {
  if (key_hashes_.empty()) return;
  page_.records += std::exchange(changes_, {});
  page_.next.revision++;
  key_hashes_ = std::unordered_set<size_t>();  // clear() would walk the buckets of a large revision
}

}  // namespace kvstore::mirror
