// etcd as the source.  The base is its snapshot, which alone has the history and the password
// hashes.
#include <algorithm>
#include <set>

#include <kvstore/sdk/text/prefix.hpp>

#include <etcd/kv.pb.h>
#include <fmt/format.h>

#include "etcd/state.hpp"
#include "mirror/etcd_context.hpp"
#include "mirror/etcd_download.hpp"
#include "mirror/etcd_feed.hpp"
#include "mirror/etcd_leases.hpp"

namespace kvstore::mirror {
namespace {

namespace pb = etcdserverpb;

constexpr int64_t kEtcdRangeKeysFirst = 32, kEtcdRangeKeysMax = 16'384;
constexpr size_t kWatchMessageBytesMax = 16 << 20;
constexpr std::chrono::seconds kLogCheckInterval{1};
// A position never decreases, so each new log of etcd counts from the next multiple of this.
constexpr uint64_t kLogIndexes = uint64_t{1} << 44;

class EtcdSource final : public Source {
 public:
  EtcdSource(etcd::Client* calls, etcd::Client watch, EtcdContext* context,
             std::chrono::milliseconds patience, client::CancelToken cancel)
      : calls_(*calls),
        watch_(std::move(watch)),
        context_(*context),
        patience_(patience),
        cancel_(std::move(cancel)) {}

  client::Result<kv::MirrorStatus> status() override {
    const auto header = read_etcd_header(calls_);
    if (!header) return header.error();
    if (!is_auth_on_) {
      const client::Result<bool> is_on = calls_.is_auth_on();
      if (!is_on) return is_on.error();
      is_auth_on_ = *is_on;
    }
    kv::MirrorStatus status;
    status.cluster_id = etcd_id(*header);
    status.head.revision = static_cast<uint64_t>(header->revision());
    status.auth_on = *is_auth_on_;
    return status;
  }

  Failure prepare_base() override {
    if (base_) return std::nullopt;
    const Clock::time_point began = Clock::now();
    client::Result<etcd::File> file = download_snapshot(calls_, patience_);
    if (!file) return file.error();
    client::Result<EtcdRules> rules = read_etcd_rules(*file, began);
    Result<etcd::State> state = etcd::State::load(std::move(*file), [this](uint64_t) {
      return cancel_.is_cancelled() ? Status(Code::kCancelled) : Status();
    });
    if (!state) return unusable_snapshot(state.status());
    if (!rules) return rules.error();
    context_.rules = std::move(*rules);
    base_.emplace(std::move(*state));
    return std::nullopt;
  }

  Failure check_base(Cluster& standby) override {
    const client::Result<kv::MirrorStatus> its = standby.status();
    if (!its || its->role != kv::MirrorRole::kStandby) return failure_of(its);
    if (Failure failed = prepare_base()) return failed;
    const client::Result<uint64_t> replaced = count_replaced_keys(*base_, standby, *its);
    if (!replaced) return replaced.error();
    const client::Result<EtcdProgress> progress = read_etcd_progress(calls_);
    if (!progress) return progress.error();
    if (progress->contradicts(mark_of(its->position)))
      return etcd_diverged(its->position.revision, "its log has too few entries for its revision");
    if (*replaced == 0) return std::nullopt;
    // A rollback that later writes have covered looks the same as an ordinary compaction.
    const std::string doubt = fmt::format(
        "the new base deletes or replaces {} of the standby's keys, and cannot prove that etcd's "
        "clients did so",
        *replaced);
    const client::Result<std::string> path = keep_state(standby, context_.keep);
    Failure failed = failure_of(path);
    if (!failed) context_.log(doubt + "; the old state is kept in " + *path);
    if (failed && failed->code == "not_kept") {
      failed->message = doubt + "; the old state cannot be kept: " + failed->message +
                        ". To discard it, pass --force";
    }
    return failed;
  }

  Failure read_base(const kv::PairSink& sink) override {
    if (Failure failed = prepare_base()) return failed;
    const Status status = base_->for_each_pair([&](uint32_t table, Bytes key, Bytes value) {
      return table == kv::kTableSystem ? sink(table, key, with_generation(key, value))
                                       : sink(table, key, value);
    });
    context_.base = {base_->summary().revision, base_->summary().applied_index};
    base_.reset();
    return status.ok() ? Failure() : unusable_snapshot(status);
  }

  client::Result<kv::FeedPage> read_feed(const kv::FeedQuery& query, Cluster& standby) override {
    const Failure failed =
        feed_ && feed_->position() == query.from ? check_log() : open_feed(query, standby);
    client::Result<kv::FeedPage> page = failed ? *failed : read_page(query.from);
    if (!page) feed_.reset();
    return page;
  }

  client::Result<bool> is_orphan(const kv::KeyChange& key) override {
    if (!leases_) {
      const auto listed = list_etcd_leases(calls_);
      if (!listed) return listed.error();
      leases_.emplace(listed->begin(), listed->end());
    }
    if (!leases_->contains(key.lease)) return true;
    // A lease that was granted again with the same id does not have the key.
    const auto lease = read_etcd_lease(calls_, key.lease, /*with_keys=*/true);
    if (!lease) return lease.error();
    return std::count(lease->keys().begin(), lease->keys().end(), key.key) == 0;
  }

  client::Result<kv::DataPage> read_digests(const kv::DigestQuery& query) override {
    leases_.reset();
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
  // etcd has no stored results, so FeedPosition::requests holds the index of its log instead.
  EtcdMark mark_of(const kv::FeedPosition& position) const {
    const bool is_base = position.requests == 0 && position.revision == context_.base.revision;
    return is_base ? context_.base : EtcdMark{position.revision, position.requests % kLogIndexes};
  }

  Failure open_feed(const kv::FeedQuery& query, Cluster& standby) {
    const client::Result<kv::MirrorStatus> its = standby.status();
    if (!its) return its.error();
    // The keys and the leases are compared at this position, so the standby must have reached it.
    if (its->position.revision < query.from.revision || its->position.events < query.from.events)
      return refusal("the standby has not applied the pages that were read", "mirror_changed");
    rules_.begin(*its);
    const client::Result<EtcdProgress> progress = read_etcd_progress(calls_);
    if (!progress) return progress.error();
    index_ = progress->applied_index;
    const EtcdMark mark = mark_of(query.from);
    const bool is_suspect = mark.index == 0 || progress->contradicts(mark);
    if (Failure failed = check_etcd_keys(*this, standby, query, is_suspect)) return failed;
    const bool is_new_log = mark.index != 0 && is_suspect;
    if (is_new_log) {
      context_.warn(
          "etcd was restored with all keys. Any changes of users that it has lost are undone on "
          "the standby too");
    }
    log_start_ = (query.from.requests / kLogIndexes + (is_new_log ? 1 : 0)) * kLogIndexes;
    return feed_.emplace(&calls_, &watch_, &standby, patience_).open(query);
  }

  // The calls reconnect silently, also to an etcd that was restored meanwhile.
  Failure check_log() {
    if (Clock::now() < next_log_check_) return std::nullopt;
    next_log_check_ = Clock::now() + kLogCheckInterval;
    const client::Result<EtcdProgress> progress = read_etcd_progress(calls_);
    if (!progress) return progress.error();
    if (progress->contradicts({head_, index_}))
      return refusal("the log of etcd has started again", "mirror_changed");
    index_ = progress->applied_index;
    return std::nullopt;
  }

  client::Result<kv::FeedPage> read_page(const kv::FeedPosition& from) {
    client::Result<kv::FeedPage> page = feed_->read();
    if (!page) return page;
    if (Failure failed = rules_.add_to(&*page, from.revision, index_)) return *failed;
    head_ = page->head.revision;
    // The head was read after the index, so the two form a mark.
    if (page->next.revision >= head_ && log_start_ + index_ > from.requests &&
        (from.requests <= log_start_ || !page->records.empty())) {
      page->next.requests = log_start_ + index_;
      kv::append_feed_record(page->next, &page->records);
    }
    feed_->move_to(page->next);
    return page;
  }

  etcd::Client& calls_;
  etcd::Client watch_;
  EtcdContext& context_;
  const std::chrono::milliseconds patience_;
  const client::CancelToken cancel_;
  std::optional<bool> is_auth_on_;
  std::optional<etcd::State> base_;
  std::optional<EtcdFeed> feed_;
  EtcdRulesFollower rules_{&calls_, &context_, patience_};
  uint64_t index_ = 0, head_ = 0;  // etcd's latest known log index and revision
  uint64_t log_start_ = 0;
  Clock::time_point next_log_check_;
  std::optional<std::set<uint64_t>> leases_;  // since the latest page of digests
  int64_t range_keys_ = kEtcdRangeKeysFirst;
};

}  // namespace

client::Result<std::unique_ptr<Source>> etcd_source(etcd::Client* calls, EtcdContext* context,
                                                    std::chrono::milliseconds patience,
                                                    const client::CancelToken& cancel) {
  client::Result<etcd::Client> watch = calls->sibling(cancel, kWatchMessageBytesMax);
  if (!watch) return watch.error();
  return {std::make_unique<EtcdSource>(calls, std::move(*watch), context, patience, cancel)};
}

}  // namespace kvstore::mirror
