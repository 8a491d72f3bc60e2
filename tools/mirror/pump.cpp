#include "mirror/pump.hpp"

#include <algorithm>
#include <condition_variable>
#include <mutex>
#include <thread>

#include "lib/lock_rules.hpp"
#include "mirror/upload.hpp"
#include "wire/feed_space.hpp"

namespace kvstore::mirror {
namespace {

// Between two reads of the feed at its head.  Larger steps cost both clusters less.
constexpr std::chrono::milliseconds kBusyPause{10}, kIdlePause{100};
// An idle feed is read about this often until its idle time has doubled.
constexpr int kIdleReads = 8;

// Returns the first records of a page, up to the revision with its first put.
std::string before_first_put(Bytes page) {
  const Result<std::vector<kv::FeedRecord>> records = kv::decode_feed(page);
  if (!records) return "";
  const auto put = std::ranges::find_if(*records, wire::needs_space);
  std::string kept;
  for (auto record = records->begin(); record != put && put != records->end(); ++record) {
    const auto* change = std::get_if<kv::KeyChange>(&*record);
    if (change != nullptr && change->revision == std::get<kv::KeyChange>(*put).revision) break;
    kv::append_feed_record(*record, &kept);
  }
  return kept;
}

// Applies pages in order.  A revision that spans pages, or is too large for a request, is uploaded.
class PageWriter {
 public:
  explicit PageWriter(Side* standby)
      : cluster_(standby->cluster()),
        version_(standby->status().version),
        position_(standby->status().position) {}

  Failure write(kv::FeedPage page) {
    kv::ApplyStep step{version_, position_};
    if (page.next_change != 0 || page.records.size() > kv::kMirrorPageBytes * 3 / 2) {
      if (!upload_) upload_.emplace(&cluster_);
      Failure failed = upload_->append(page.records);
      if (failed || page.next_change != 0) return failed;
    } else {
      step.records = std::move(page.records);
    }
    if (upload_) {
      if (Failure failed = upload_->finish()) return failed;
      step.upload_id = upload_->id();
      step.upload_bytes = upload_->bytes();
      upload_.reset();
    }
    position_ = page.next;
    if (step.records.empty() && step.upload_id == 0) return std::nullopt;
    Failure failed = cluster_.take(step);
    if (!failed || failed->code != "no_space" || step.upload_id != 0) return failed;
    // The deletes may make room for the rest.
    step.records = before_first_put(step.records);
    if (!step.records.empty()) std::ignore = cluster_.take(step);
    return failed;
  }

 private:
  Cluster& cluster_;
  const uint64_t version_;
  kv::FeedPosition position_;
  std::optional<Upload> upload_;
};

// Passes pages from the reader to the writer.  It joins those that wait, up to the size of one.
class PageQueue {
 public:
  // Waits for room, and then for `pause`.  Returns false after fail().
  bool push(kv::FeedPage page, std::chrono::milliseconds pause) {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [&] {
      return failure_ || !page_ ||
             page_->records.size() + page.records.size() <= kv::kMirrorPageBytes;
    });
    if (page_) page.records = std::move(page_->records) + page.records;
    page_ = std::move(page);
    changed_.notify_all();
    return !changed_.wait_for(lock, pause, [&] { return failure_.has_value(); });
  }

  // Returns a page even after fail(): it may have the last writes of a source that is lost.
  client::Result<kv::FeedPage> pop() {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [&] { return failure_ || page_; });
    if (!page_) return *failure_;
    changed_.notify_all();
    return *std::exchange(page_, std::nullopt);
  }

  void fail(Error why) {
    const std::lock_guard lock(mutex_);
    failure_ = std::move(why);
    changed_.notify_all();
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::optional<kv::FeedPage> page_;
  Failure failure_;
};

kv::FeedQuery query_for(const Side& standby) {
  return {.from = standby.status().position, .prefixes = standby.status().peer.prefixes};
}

// Reads a page, and moves the query behind it.
client::Result<kv::FeedPage> read_next(Source& source, kv::FeedQuery* query, Side& standby) {
  client::Result<kv::FeedPage> page = source.read_feed(*query, standby.cluster());
  if (!page) return page;
  if (Failure failed =
          standby.options().copy_users(page->cluster_rules_revision, standby.cluster()))
    return *failed;
  query->from = page->next;
  query->change = page->next_change;
  return page;
}

void read_pages(Side& source, kv::FeedQuery query, Side& standby, bool ends_with_auth,
                const IdlePause& idle_pause, PageQueue* queue, Monitor* monitor) {
  for (Clock::time_point changed = Clock::now();;) {
    Clock::time_point asked = Clock::now();
    // The lag counts from the primary, so it includes that of the source.
    if (!source.status().is_primary()) {
      const client::Result<kv::MirrorStatus> status = source.source().status();
      if (!status) return queue->fail(status.error());
      asked -= std::chrono::milliseconds(status->current_lag_ms);
    }
    client::Result<kv::FeedPage> page = read_next(source.source(), &query, standby);
    // Behind a load balancer, the next request reaches another node.  A new start might not.
    if (!page && is_temporary_failure(page.error()))
      page = read_next(source.source(), &query, standby);
    if (!page) return queue->fail(page.error());
    if (page->version != source.status().version)
      return queue->fail(refusal("the role of the source has changed", "mirror_changed"));
    // If auth is still off now, none of the page's keys was protected.
    if (ends_with_auth && !page->records.empty()) {
      const client::Result<kv::MirrorStatus> status = source.source().status();
      if (!status) return queue->fail(status.error());
      if (status->auth_on)
        return queue->fail(refusal("the source has turned auth on", "mirror_changed"));
    }
    monitor->on_head(asked, page->head);
    monitor->compacted_revision = page->compacted_revision;
    if (!page->records.empty()) changed = Clock::now();
    const std::chrono::milliseconds idle(milliseconds_since(changed) / kIdleReads);
    std::chrono::milliseconds pause = page->records.empty()
                                          ? std::max(kIdlePause, std::min(idle, idle_pause.load()))
                                          : kBusyPause;
    if (page->next_change != 0 || !page->next.includes(page->head)) pause = {};
    if (!queue->push(std::move(*page), pause)) return;
  }
}

Failure write_next(PageQueue* queue, PageWriter* writer, Monitor* monitor) {
  client::Result<kv::FeedPage> page = queue->pop();
  if (!page) return page.error();
  const std::optional reached = page->next_change == 0 ? std::optional(page->next) : std::nullopt;
  Failure failed = writer->write(std::move(*page));
  if (!failed && reached) monitor->on_applied(*reached);
  return failed;
}

// Sets *goal at the first page.
Failure copy_up_to(std::optional<kv::FeedPosition>* goal, Source& source, Side& standby) {
  PageWriter writer(&standby);
  kv::FeedQuery query = query_for(standby);
  do {
    client::Result<kv::FeedPage> page = read_next(source, &query, standby);
    if (!page) return page.error();
    if (!*goal) *goal = page->head;
    if (Failure failed = writer.write(std::move(*page))) return failed;
  } while (query.change != 0 || !query.from.includes(**goal));
  return std::nullopt;
}

}  // namespace

Failure catch_up(Source& source, Side& standby) {
  const uint64_t version = standby.status().version;
  std::optional<kv::FeedPosition> goal;
  for (;;) {
    if (Failure failed = standby.refresh()) return failed;
    if (standby.status().version != version)
      return refusal("the role of the standby has changed", "mirror_changed");
    if (goal && standby.status().position.includes(*goal)) return std::nullopt;
    Failure failed = copy_up_to(&goal, source, standby);
    if (!failed || failed->code != "mirror_changed") return failed;
  }
}

Error pump(Side& source, Side& standby, bool ends_with_auth, const IdlePause& idle_pause,
           const client::CancelToken& cancel, Monitor* monitor) {
  client::Result<Side> readers_standby = Side::open(standby.options(), cancel);
  if (!readers_standby) return readers_standby.error();
  PageQueue queue;
  PageWriter writer(&standby);
  const std::jthread reader([&] {
    read_pages(source, query_for(standby), *readers_standby,
               ends_with_auth && !source.options().is_etcd, idle_pause, &queue, monitor);
  });
  Failure failed;
  while (!failed) failed = write_next(&queue, &writer, monitor);
  queue.fail(*failed);
  cancel.cancel();
  return *failed;
}

}  // namespace kvstore::mirror
