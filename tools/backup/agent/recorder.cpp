#include "backup/agent/recorder.hpp"

#include <fmt/format.h>

#include "backup/agent/history_check.hpp"

namespace kvstore::backup {
namespace {

// A file ends with the revision that reaches this size.
constexpr uint64_t kChangeFileBytesMax = 32 << 20;

// The watch was ended on purpose.  This is not logged.
const client::Error kWatchEnded{client::ErrorKind::kCancelled, "cancelled", "the watch was ended"};

// The code of an error for a value that no attempt will read.
constexpr const char* kUnreadable = "unreadable_value";

constexpr const char* kCompacted =
    "revisions were compacted before they were read, so let the servers keep more history "
    "(history.*), unless a standby was promoted or got a new base";

// A watch omits values above 1 MiB.
std::optional<client::Error> read_large_value(client::Client& client, const client::Change& change,
                                              std::string* value) {
  client::ReadOptions options;
  // Every node has the same value at a revision, and a fenced store serves only stale reads.
  options.consistency = client::Consistency::kStale;
  options.revision = options.min_revision = change.revision;
  value->reserve(change.item.value_bytes);
  const auto got = client.get(change.item.key, options, [&](uint64_t offset, Bytes bytes) {
    value->resize(offset);
    value->append(bytes);
    return true;
  });
  if (got) return std::nullopt;
  client::Error error = got.error();
  // For example, the key is too long for a request.
  for (const int status : {400, 404, 414, 431}) {
    if (error.http_status != status) continue;
    error.code = kUnreadable;
    error.message =
        fmt::format("a value of revision {} cannot be read: {}", change.revision, error.message);
  }
  return error;
}

}  // namespace

Recorder::Recorder(Session& session, uint64_t revision)
    : session_(session),
      monitor_(session.monitor),
      first_(revision + 1),
      position_(revision),
      watch_thread_([this] { run_watches(); }),
      upload_thread_([this] { run_uploads(); }) {}

Recorder::~Recorder() {
  session_.stop();
  {
    const Lock lock(mutex_);
    watch_cancel_.cancel();
    changed_.notify_all();
  }
  watch_thread_.join();
  upload_thread_.join();
}

void Recorder::check_progress(uint64_t revision) {
  const Lock lock(mutex_);
  if (awaited_revision_ <= position_ || is_recording_) {
    awaited_revision_ = revision;
    awaited_since_ = Clock::now();
  } else if (Clock::now() - awaited_since_ > patience_of(session_.options)) {
    monitor_.log(fmt::format("revision {} has not arrived: trying the next server", position_ + 1));
    awaited_revision_ = 0;
    watch_cancel_.cancel();
  }
}

void Recorder::add_mark(const ChangeFile& mark) {
  const Lock lock(mutex_);
  mark_ = mark;
  pass_mark();
}

void Recorder::pass_mark() {
  if (!mark_ || is_in_revision_ || mark_->last > position_ + 1) return;
  if (mark_->last >= std::max(position_, first_)) {
    position_ = mark_->last;
    mark_time_ms_ = mark_->time_ms;
    last_seen_ = mark_;
    changed_.notify_all();
  }
  mark_.reset();
}

bool Recorder::flush(uint64_t revision, Clock::time_point deadline) {
  Lock lock(mutex_);
  is_flushing_ = true;
  // Leave time for the upload.
  const Clock::time_point now = Clock::now();
  changed_.wait_until(lock, now + (deadline - now) / 2, [&] { return position_ >= revision; });
  const uint64_t wanted = has_revisions() ? position_ : closed_revision_;
  const bool is_complete = position_ >= revision;
  is_urgent_ = true;
  changed_.notify_all();
  return changed_.wait_until(lock, deadline, [&] { return monitor_.stored_revision >= wanted; }) &&
         is_complete;
}

bool Recorder::has_stored(uint64_t revision) {
  const Lock lock(mutex_);
  return position_ >= revision && !writer_ && !is_uploading_;
}

void Recorder::run_watches() {
  for (size_t server = 0; !session_.is_stopped(); ++server) {
    auto watcher = session_.connect(server), reader = session_.connect(server);
    Failure failure = !watcher ? watcher.error() : !reader ? reader.error() : Failure();
    if (!failure) failure = check_history(server, *reader);
    if (!failure) failure = watch(*watcher, *reader);
    if (failure && failure->code == kUnreadable) {
      failure = skip_gap(*reader, failure->message);
    } else if (failure && failure->code == "compacted") {
      failure = skip_gap(*reader, kCompacted);
    }
    if (!failure || failure->code == "disconnected") continue;
    if (failure->code == "io") session_.record_delay.limit(patience_of(session_.options));
    monitor_.log_failure("record the changes", *failure);
    session_.sleep(tick_of(session_.options));
  }
}

Recorder::Failure Recorder::check_history(size_t server, client::Client& reader) {
  Lock lock(mutex_);
  const std::optional<ChangeFile> last_seen = last_seen_, last_change = last_change_;
  lock.unlock();
  if (!last_seen) return std::nullopt;
  const client::Result<History> history =
      compare_history(session_, server, *last_seen, [&] { return last_change; });
  if (!history) return history.error();
  if (*history == History::kSame) return std::nullopt;
  if (*history == History::kUnknown) return skip_gap(reader, kCompacted);
  monitor_.set_fatal_error(
      other_history(session_.destination->name(), session_.cluster, last_seen->last));
  session_.stop();
  return kWatchEnded;
}

Recorder::Failure Recorder::watch(client::Client& watcher, client::Client& reader) {
  client::WatchOptions options;
  options.with_origin = true;
  options.reconnects = false;
  options.with_large_values = false;  // record() reads them, which does not count as a stall
  options.on_progress = [this](uint64_t revision) {
    const Lock lock(mutex_);
    if (watch_cancel_.is_cancelled() || is_in_revision_) return;
    position_ = std::max(position_, revision);
    pass_mark();
    changed_.notify_all();
  };
  Lock lock(mutex_);
  if (session_.is_stopped()) return kWatchEnded;
  watch_cancel_ = client::CancelToken();
  watcher.limit_calls({.deadline = {}, .cancel = watch_cancel_});
  options.from_revision = position_ + 1;
  awaited_revision_ = 0;
  lock.unlock();
  // Behind a load balancer, this read finds a node that has a leader.  The watch stays with it.
  static_cast<void>(watcher.count(client::KeyRange::between("0", "0")));
  Failure failure;
  const auto end = watcher.watch(options, [&](const client::Change& change) {
    failure = record(reader, change);
    return !failure;
  });
  lock.lock();
  is_recording_ = false;
  if (is_in_revision_) discard_file();
  return end ? failure : end.error();
}

Recorder::Failure Recorder::record(client::Client& reader, const client::Change& change) {
  {
    const Lock lock(mutex_);
    is_recording_ = true;
    if (change.time_ms != 0)
      last_seen_ = last_change_ = {change.revision, change.revision, change.time_ms};
  }
  const client::Item& item = change.item;
  const uint64_t time_ms = change.time_ms != 0 ? change.time_ms : tools::unix_time_ms();
  Change out{{.revision = change.revision,
              .origin = {.time_ms = time_ms, .expired = change.expired},
              .key = item.key,
              .version = change.kind == client::ChangeKind::kDelete ? 0 : item.version,
              .create_revision = item.create_revision,
              .lease = item.lease,
              .ttl_ms = static_cast<uint64_t>(item.ttl.count()),
              .value = item.value},
             change.user};
  if (item.key.starts_with(kStatusPrefix)) return append(out, change.more);
  std::string large_value;
  if (item.value_omitted) {
    if (Failure failure = read_large_value(reader, change, &large_value)) return failure;
    out.value = large_value;
  }
  if (item.lease != 0) {
    const auto ttl_ms = leases_.ttl_ms(reader, item.lease, change.revision);
    if (!ttl_ms) return ttl_ms.error();
    out.ttl_ms = *ttl_ms;
  }
  return append(out, change.more);
}

Recorder::Failure Recorder::append(const Change& change, bool more) {
  Lock lock(mutex_);
  // A file has its latest time, which would hide that a clock has been corrected.
  const bool goes_back = precedes(change.origin.time_ms, last_time_ms_);
  while (!is_in_revision_ && !watch_cancel_.is_cancelled() &&
         ((writer_ && writer_->file().bytes() >= kChangeFileBytesMax) ||
          (goes_back && has_revisions()))) {
    is_urgent_ = true;
    changed_.notify_all();
    changed_.wait(lock);
  }
  if (watch_cancel_.is_cancelled()) return kWatchEnded;
  is_recording_ = false;
  awaited_revision_ = 0;
  is_in_revision_ = true;
  last_time_ms_ = change.origin.time_ms;
  if (const bool is_recorded = !change.key.starts_with(kStatusPrefix); is_recorded || goes_back) {
    Status status = open_file();
    if (status.ok() && is_recorded) status = writer_->add(change);
    if (!status.ok()) return client::Error{client::ErrorKind::kRefused, "io", status.message()};
  }
  time_ms_ = std::max(time_ms_, change.origin.time_ms);
  mark_time_ms_ = 0;  // the history check expects the time of a change
  if (more) return std::nullopt;
  is_in_revision_ = false;
  position_ = change.revision;
  pass_mark();
  if (must_close_) close_file();
  if (is_flushing_) changed_.notify_all();
  return std::nullopt;
}

Recorder::Failure Recorder::skip_gap(client::Client& reader, const std::string& reason) {
  Lock lock(mutex_);
  // A file has no gaps, so the open one must end here.
  while (has_revisions() && !session_.is_stopped()) {
    is_urgent_ = true;
    changed_.notify_all();
    changed_.wait(lock);
  }
  const uint64_t missing = position_ + 1;
  lock.unlock();
  // The history may still continue the newest base.
  uint64_t revision = monitor_.base_revision;
  if (revision < missing) {
    const auto current = read_current(reader);
    if (!current) return current.error();
    revision = current->revision;
  }
  ++monitor_.gaps;
  monitor_.log(fmt::format("gap: {}; the changes end at revision {}, and continue after {}", reason,
                           missing - 1, revision));
  session_.require_base(revision);
  session_.record_delay.end();  // an idle cluster may not cause another file for a long time
  lock.lock();
  last_seen_ = last_change_ = std::nullopt;
  first_ = revision + 1;
  discard_file();
  return std::nullopt;
}

Status Recorder::open_file() {
  if (writer_) return Status();
  Result<ScratchFile> scratch = ScratchFile::create();
  if (!scratch) return scratch.status();
  writer_ = std::make_unique<ChangeWriter>(std::move(*scratch), session_.cluster, first_,
                                           session_.options.key);
  return Status();
}

void Recorder::close_file() {
  if (Status s = open_file(); !s.ok()) return rewind(first_, s);
  closed_ = ClosedFile{std::move(writer_), {first_, position_, file_time_ms()}};
  closed_revision_ = position_;
  is_uploading_ = true;
  first_ = position_ + 1;
  discard_file();
}

void Recorder::rewind(uint64_t first, const Status& why) {
  monitor_.log_failure("record the changes", why.message());
  session_.record_delay.limit(patience_of(session_.options));
  watch_cancel_.cancel();
  first_ = first;
  rules_file_end_ = 0;
  discard_file();
}

void Recorder::discard_file() {
  writer_.reset();
  position_ = first_ - 1;
  time_ms_ = mark_time_ms_ = 0;
  is_in_revision_ = must_close_ = false;
  changed_.notify_all();
}

bool Recorder::begin_rules_file() {
  const std::vector<kv::SystemEvent>& events = rule_reader_.rules().events;
  if (events.empty() || is_in_revision_) return false;
  const kv::SystemEvent& newest = events.back();
  if (newest.end == rules_file_end_ || newest.revision + 1 < first_ || newest.revision > position_)
    return false;
  rules_file_end_ = newest.end;
  time_ms_ = newest.time_ms != 0 ? newest.time_ms : tools::unix_time_ms();
  return true;
}

void Recorder::run_uploads() {
  const std::chrono::milliseconds interval = session_.options.changes_interval;
  Lock lock(mutex_);
  Clock::time_point due = Clock::now() + interval, last_file = Clock::now();
  while (!session_.is_stopped()) {
    changed_.wait_until(lock, due, [&] { return is_urgent_ || session_.is_stopped(); });
    due = Clock::now() + interval;
    if (!writer_ && !is_urgent_) {
      lock.unlock();
      rule_reader_.read();
      lock.lock();
    }
    const bool is_urgent = std::exchange(is_urgent_, false);
    if (!has_revisions() && !begin_rules_file()) continue;
    const bool is_empty = !writer_ && rule_reader_.rules().events.empty();
    // `verify --all-keyspaces` must be able to tell an idle keyspace from an abandoned one.
    const auto step = session_.options.all_keyspaces ? tick_of(session_.options) : interval;
    if (is_empty && !is_urgent && Clock::now() < last_file + kIdleIntervals * step) {
      // Only status keys have changed, so the stored files still have all data.
      if (!is_in_revision_ && !session_.is_base_required())
        monitor_.changes_time_ms = file_time_ms();
      continue;
    }
    must_close_ = true;
    if (!is_in_revision_) close_file();
    changed_.wait(lock, [&] { return !must_close_ || session_.is_stopped(); });
    if (const std::optional<ClosedFile> closed = std::exchange(closed_, std::nullopt)) {
      lock.unlock();
      const Status completed = complete(*closed);
      if (completed.ok()) upload(*closed);
      lock.lock();
      if (!completed.ok()) rewind(closed->file.first, completed);
      is_uploading_ = false;
      last_file = Clock::now();
      changed_.notify_all();
    }
  }
}

Status Recorder::complete(const ClosedFile& closed) {
  ChangeWriter& writer = *closed.writer;
  // The file is closed, so this finds every event that precedes one of its revisions.
  rule_reader_.read();
  if (Status s = writer.add_rules(rule_reader_.rules()); !s.ok()) return s;
  if (Status s = writer.finish(closed.file.last, closed.file.time_ms).status(); !s.ok()) return s;
  rule_reader_.rules().drop_before(closed.file.last);
  session_.record_delay.end();
  return Status();
}

void Recorder::upload(const ClosedFile& closed) {
  do {
    const Status status = session_.store(closed.file, closed.writer->file());
    if (status.ok()) {
      monitor_.stored_revision = closed.file.last;
      if (!session_.is_base_required()) monitor_.changes_time_ms = closed.file.time_ms;
      return;
    }
    if (!session_.is_stopped()) monitor_.log_failure("store the changes", status.message());
  } while (session_.sleep(tick_of(session_.options)));
}

}  // namespace kvstore::backup
