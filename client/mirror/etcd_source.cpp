// etcd as the source.  The base is its snapshot, which alone has the history and the password
// hashes.
#include <algorithm>
#include <map>

#include <kvstore/sdk/text/prefix.hpp>

#include <etcd/auth.pb.h>
#include <etcd/kv.pb.h>
#include <etcd/maintenance.pb.h>
#include <fmt/format.h>

#include "etcd/auth.hpp"
#include "etcd/state.hpp"
#include "mirror/etcd_feed.hpp"
#include "mirror/verify.hpp"

namespace kvstore::mirror {
namespace {

namespace pb = etcdserverpb;

constexpr int64_t kEtcdRangeKeysFirst = 32, kEtcdRangeKeysMax = 16'384;
constexpr size_t kWatchMessageBytesMax = 16 << 20;

Error unusable_snapshot(const Status& why) {
  return refusal("cannot use etcd's snapshot: " + why.message(),
                 why.code() == Code::kNoSpace ? "no_space" : "refused");
}

client::Result<etcd::File> download_snapshot(etcd::Client& client,
                                             std::chrono::milliseconds patience) {
  using enum etcd::Client::Received;
  Result<backup::ScratchFile> scratch = backup::ScratchFile::create();
  if (!scratch) return unusable_snapshot(scratch.status());
  // The snapshot is that of one member, which a linearizable read brings up to date.
  Failure failed = failure_of(read_etcd_header(client));
  if (!failed) failed = client.open_stream("/etcdserverpb.Maintenance/Snapshot");
  if (!failed) failed = client.send(pb::SnapshotRequest(), /*is_last=*/true);
  if (failed) return *failed;
  for (pb::SnapshotResponse response;;) {
    const auto received = client.receive(&response, patience);
    if (!received) return received.error();
    if (*received == kEnd) break;
    if (*received == kNothingYet)
      return Error{client::ErrorKind::kUnreachable, "timeout", "etcd's snapshot has stalled"};
    if (Status s = scratch->append(response.blob()); !s.ok()) return unusable_snapshot(s);
  }
  Result<etcd::File> file = etcd::File::open(scratch->fd());
  if (!file) return unusable_snapshot(file.status());
  return std::move(*file);
}

// Returns false if `later` has a key from the time of `revision` that `earlier` does not have so.
bool can_descend(const kv::DataPage& later, const kv::DataPage& earlier, uint64_t revision) {
  const auto keys_of = [](const kv::DataPage& page) {
    std::map<Bytes, kv::KeyChange> keys;
    const Result<std::vector<kv::FeedRecord>> records = kv::decode_feed(page.data);
    for (size_t i = 0; records && i < records->size(); i++) {
      if (const auto* key = std::get_if<kv::KeyChange>(&(*records)[i])) keys[key->key] = *key;
    }
    return keys;
  };
  std::map<Bytes, kv::KeyChange> known = keys_of(earlier);
  return std::ranges::all_of(keys_of(later), [&](const auto& entry) {
    const auto& [key, now] = entry;
    if (now.create_revision > revision || (!earlier.next.empty() && key >= earlier.next))
      return true;
    const kv::KeyChange& then = known[key];
    return now.create_revision == then.create_revision &&
           (now.revision > revision || (now.revision == then.revision && now.value == then.value));
  });
}

class EtcdSource final : public Source {
 public:
  EtcdSource(etcd::Client* calls, etcd::Client watch, std::chrono::milliseconds patience,
             client::CancelToken cancel)
      : calls_(*calls), watch_(std::move(watch)), patience_(patience), cancel_(std::move(cancel)) {}

  client::Result<kv::MirrorStatus> status() override {
    const auto header = read_etcd_header(calls_);
    if (!header) return header.error();
    if (!is_auth_on_) {
      // etcd 3.4 has no AuthStatus.  A login without a name fails in either case.
      const Failure why = failure_of(calls_.call<pb::AuthenticateResponse>(
          "/etcdserverpb.Auth/Authenticate", pb::AuthenticateRequest()));
      if (why && why->code != "auth_off" && why->code != "login_failed") return *why;
      is_auth_on_ = !why || why->code != "auth_off";
    }
    kv::MirrorStatus status;
    status.cluster_id = fmt::format("etcd-{:x}", header->cluster_id());
    status.head.revision = static_cast<uint64_t>(header->revision());
    status.auth_on = *is_auth_on_;
    return status;
  }

  Failure prepare_base() override {
    client::Result<etcd::File> file = download_snapshot(calls_, patience_);
    if (!file) return file.error();
    Result<etcd::State> state = etcd::State::load(std::move(*file), [this](uint64_t) {
      return cancel_.is_cancelled() ? Status(Code::kCancelled) : Status();
    });
    if (!state) return unusable_snapshot(state.status());
    base_.emplace(std::move(*state));
    return std::nullopt;
  }

  Failure read_base(const kv::PairSink& sink) override {
    if (Failure failed = base_ ? Failure() : prepare_base()) return failed;
    const Status status = base_->for_each_pair(sink);
    base_.reset();
    return status.ok() ? Failure() : unusable_snapshot(status);
  }

  client::Result<kv::FeedPage> read_feed(const kv::FeedQuery& query, Cluster& standby) override {
    Failure failed;
    if (!feed_ || feed_->position() != query.from) {
      failed = check_history(query, standby);
      if (!failed) failed = feed_.emplace(&calls_, &watch_, &standby, patience_).open(query);
    }
    client::Result<kv::FeedPage> page = failed ? *failed : feed_->read();
    if (!page) feed_.reset();
    return page;
  }

  client::Result<kv::DataPage> read_digests(const kv::DigestQuery& query) override {
    const std::string unbounded(1, '\0');
    pb::RangeRequest request;
    request.set_key(std::max({unbounded, query.prefix, query.start}));
    request.set_range_end(std::max(unbounded, sdk::end_of_prefix(query.prefix)));
    request.set_revision(static_cast<int64_t>(query.revision));
    request.set_limit(range_keys_);
    const auto range = calls_.call<pb::RangeResponse>("/etcdserverpb.KV/Range", request);
    // etcd limits only the number of keys, so adapt that to their size.
    const bool is_large = !range || range->ByteSizeLong() > kv::kMirrorPageBytes;
    range_keys_ =
        std::clamp<int64_t>(is_large ? range_keys_ / 4 : range_keys_ * 2, 1, kEtcdRangeKeysMax);
    if (!range)
      return range.error().code == "too_large" && request.limit() > 1 ? read_digests(query)
                                                                      : range.error();
    kv::DataPage page;
    for (const mvccpb::KeyValue& pair : range->kvs()) {
      kv::KeyChange change = change_of(pair);
      const std::string digest = kv::digest_of_value(change.value);
      change.value = digest;
      kv::append_feed_record(change, &page.data);
      if (range->more()) page.next = pair.key() + '\0';
    }
    return page;
  }

 private:
  // etcd derives its cluster id from its flags, so one that was restored or created again can have
  // the same.  This compares a sample: the first keys, and the last one that changed.
  Failure check_history(const kv::FeedQuery& query, Cluster& standby) {
    const uint64_t revision = query.from.revision;
    Failure failed =
        check_sample({revision, query.prefixes.empty() ? "" : query.prefixes.front()}, standby);
    const std::string last = failed ? "" : key_changed_at(standby, revision);
    return last.empty() ? failed : check_sample({revision, last}, standby);
  }

  Failure check_sample(const kv::DigestQuery& copied, Cluster& standby) {
    const client::Result<kv::DataPage> own = standby.ask(copied);
    if (!own) return own.error();
    client::Result<kv::DataPage> its = read_digests(copied);
    const Failure unread = failure_of(its);
    if (unread && unread->code == "compacted") its = read_digests({.prefix = copied.prefix});
    if (!its && its.error().code != "future_revision") return its.error();
    if (its && can_descend(*its, *own, copied.revision) &&
        (unread || can_descend(*own, *its, copied.revision)))
      return unread;
    return refusal(fmt::format("etcd does not have the state that was copied up to revision {}: it "
                               "was restored or created again",
                               copied.revision),
                   "mirror_diverged");
  }

  etcd::Client& calls_;
  etcd::Client watch_;
  const std::chrono::milliseconds patience_;
  const client::CancelToken cancel_;
  std::optional<bool> is_auth_on_;
  std::optional<etcd::State> base_;
  std::optional<EtcdFeed> feed_;
  int64_t range_keys_ = kEtcdRangeKeysFirst;
};

}  // namespace

client::Result<std::unique_ptr<Source>> etcd_source(etcd::Client* calls,
                                                    std::chrono::milliseconds patience,
                                                    const client::CancelToken& cancel) {
  client::Result<etcd::Client> watch = calls->sibling(cancel, kWatchMessageBytesMax);
  if (!watch) return watch.error();
  return {std::make_unique<EtcdSource>(calls, std::move(*watch), patience, cancel)};
}

client::Result<kv::SystemEvent> read_etcd_rules(etcd::Client& client,
                                                std::chrono::milliseconds patience) {
  const client::Result<etcd::File> file = download_snapshot(client, patience);
  if (!file) return file.error();
  const auto records = etcd::read_auth_records(*file);
  if (!records) return unusable_snapshot(records.status());
  kv::SystemEvent event{.has_all_rules = true};
  for (const auto& [key, value] : *records) event.add(key, value);
  return event;
}

}  // namespace kvstore::mirror
