#include "handlers/watch_stream.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "text/json_text.hpp"

namespace kvstore::http {
namespace {

// A larger text is shared, and sent in pieces of this size.
constexpr size_t kSharedPieceBytes = 16 << 10;
// A smaller batch is never dropped.
constexpr size_t kSmallBatchBytes = 2 << 10;
constexpr size_t kEventBytes = 128;  // in addition to its keys and values
constexpr uint64_t kMemoryWaitNs = 100 * kNsPerMs;

bool ends_revision(const kvs_event& event) {
  return (event.flags & KVS_EVENT_MORE) == 0;
}

// Returns the number of events that belong to complete revisions.
size_t count_whole(std::span<const kvs_event> events) {
  return static_cast<size_t>(events.rend() -
                             std::find_if(events.rbegin(), events.rend(), ends_revision));
}

size_t estimate_bytes(std::span<const kvs_event> events) {
  size_t bytes = 0;
  for (const kvs_event& event : events) {
    bytes += kEventBytes + event.now.key.len + event.now.value.len;
    if (event.prev != nullptr) bytes += event.prev->value.len;
  }
  return bytes + bytes / 3;
}

// The hashes matter on a standby, whose revisions can be replaced.
void append_identity(std::span<const kvs_event> events, std::string* out) {
  const std::hash<std::string_view> hash;
  for (const kvs_event& event : events) {
    const std::array<uint64_t, 5> numbers{
        event.now.mod_revision, event.flags, event.now.key.len, hash(sdk::view(event.now.value)),
        event.prev != nullptr ? hash(sdk::view(event.prev->value)) : 0};
    out->append(reinterpret_cast<const char*>(numbers.data()), sizeof numbers);
    out->append(sdk::view(event.now.key));
  }
}

// `revision` is the one that the engine reported when it ended the watch.
ApiError end_error(kvs_status status, uint64_t revision) {
  if (status == KVS_E_COMPACTED) {
    return error_from_status(
        status, "the changes below revision " + std::to_string(revision) + " are compacted");
  }
  if (status == KVS_E_UNAUTHENTICATED)
    return error_from_status(status, "the watch ended: the credential is no longer valid");
  if (status == KVS_E_DENIED)
    return error_from_status(status, "the watch ended: the user may no longer read these keys");
  const std::string next = std::to_string(revision + 1);
  if (status == KVS_E_BUSY) {
    return error_from_status(status,
                             "the client read the changes too slowly: resume with "
                             "from_revision=" +
                                 next);
  }
  return error_from_status(status, "the watch ended: resume with from_revision=" + next);
}

}  // namespace

WatchStream::WatchStream(Context* context, api::Call* reader, uint64_t group, const kvs_call& call,
                         const WatchPlan& plan)
    : context_(*context),
      reader_(reader),
      group_(group),
      call_(call),
      range_(plan.range),
      flags_(KVS_WATCH_PROGRESS | (plan.with_prev ? uint32_t{KVS_WATCH_PREV} : 0U) |
             (plan.with_origin ? uint32_t{KVS_WATCH_ORIGIN} : 0U)),
      format_(plan.format),
      with_progress_(plan.with_progress),
      heartbeat_ns_(plan.heartbeat_ms * kNsPerMs),
      wait_ns_(plan.wait_ms * kNsPerMs),
      local_revision_(plan.local_revision),
      future_revision_(std::max(plan.from_revision - 1, local_revision_)),
      charge_(context),
      reserved_(context),
      revision_(plan.from_revision - 1),
      watch_(context->engine, std::bind_front(&WatchStream::on_batch, this)) {
  watch_.open(call_, range_, plan.from_revision, flags_, /*credit=*/1);
}

void WatchStream::on_batch(kvs_status status, Events events, uint64_t revision) {
  std::lock_guard lock(mutex_);
  try {
    if (ended_ || dropped_bytes_ != 0) return;
    if (status != KVS_OK) {
      end(status, revision);
    } else if (format_ == WatchFormat::kDocument) {
      add_to_document(events, revision);
    } else {
      add(events, revision);
    }
    // Progress without events is reported with the next heartbeat.
    if (!events.empty() || status != KVS_OK) reader_->wake();
  } catch (...) {
    // Out of memory. text_ may be truncated, so discard it.
    text_.clear();
    ended_ = true;
  }
}

void WatchStream::append_text(Events events, std::string* out) const {
  for (const kvs_event& event : events) {
    if (format_ == WatchFormat::kDocument) out->push_back(',');
    append_change(format_, event, out);
  }
}

bool WatchStream::append(Events events) {
  if (events.empty()) return true;
  const size_t bytes = estimate_bytes(events);
  std::string key;
  if (bytes > kSharedPieceBytes) {
    key = std::to_string(group_) + ' ' + std::to_string(flags_) + ' ' +
          std::to_string(static_cast<int>(format_)) + ' ';
    append_identity(events, &key);
  }
  SharedText shared = key.empty() ? nullptr : context_.texts.find(key);
  // A long poll that has begun must be able to end.
  const bool has_room = format_ == WatchFormat::kDocument && !texts_.empty()
                            ? !charge_.is_over_limit()
                            : !net::is_memory_short(context_);
  if (!shared && bytes > kSmallBatchBytes && !has_room && reserved_.bytes() == 0) {
    dropped_bytes_ = bytes;
    return false;
  }
  reserved_.set(0);
  if (key.empty() && format_ != WatchFormat::kDocument) {
    append_text(events, &text_);
  } else {
    if (!shared) {
      std::string text;
      text.reserve(bytes);
      append_text(events, &text);
      shared = context_.texts.add(key, std::move(text));
    }
    if (!text_.empty()) texts_.push_back(context_.texts.add("", std::exchange(text_, {})));
    texts_.push_back(std::move(shared));
  }
  charge_.set(text_.size());
  return true;
}

void WatchStream::add(Events events, uint64_t revision) {
  const size_t repeated = std::min(repeated_events_, events.size());
  const Events fresh = events.subspan(repeated);
  if (!append(fresh)) return;
  repeated_events_ -= repeated;
  const size_t whole = count_whole(fresh);
  partial_events_ = (whole == 0 ? partial_events_ : 0) + fresh.size() - whole;
  revision_ = revision;
  if (events.empty()) return;
  credit_owed_ = true;
  allow_next();
}

void WatchStream::allow_next() {
  const size_t limit = net::is_memory_short(context_) ? kSmallBatchBytes : kBufferMax;
  // A piece in flight is no reason to wait, because take() follows it in any case.
  if (!credit_owed_ || unsent_bytes() + (limit == kBufferMax ? in_flight_bytes_ : 0) >= limit)
    return;
  credit_owed_ = false;
  watch_.add_credit(1);
}

// A long poll returns one batch, plus the remainder of that batch's last revision.
void WatchStream::add_to_document(Events events, uint64_t revision) {
  if (complete_) return;
  const size_t whole = count_whole(events);
  if (!append(events.first(whole))) return drop_unfinished();
  if (whole != 0) whole_texts_ = texts_.size();
  revision_ = revision;
  if (events.empty()) return;
  if (!append(events.subspan(whole))) return drop_unfinished();
  if (whole != events.size() && unsent_bytes() <= kDocumentMax) return watch_.add_credit(1);
  if (whole_texts_ == 0) {
    error_ = ApiError(413, "too_large",
                      "the changes of revision " + std::to_string(revision + 1) +
                          " exceed the limit of " + std::to_string(kDocumentMax) +
                          " bytes for a long poll: use a streaming watch");
  }
  drop_unfinished();
  complete_ = true;
}

void WatchStream::drop_unfinished() {
  texts_.resize(whole_texts_);
  complete_ = whole_texts_ != 0;
}

void WatchStream::end(kvs_status status, uint64_t revision) {
  ended_ = true;
  const ApiError error = end_error(status, revision);
  if (format_ == WatchFormat::kDocument) {
    // If there are complete revisions, return them instead of the error.
    if (whole_texts_ == 0) error_ = error;
    drop_unfinished();
    complete_ = true;
    return;
  }
  // After a compaction the client cannot resume. It must read the current state first.
  append_watch_end(format_, error, status == KVS_E_COMPACTED ? 0 : revision + 1, &text_);
}

// The reservation keeps all the other watches from trying at the same time.
void WatchStream::reopen_if_room() {
  std::unique_lock lock(mutex_);
  if (dropped_bytes_ == 0 || ended_ || complete_ || unsent_bytes() != 0 ||
      net::is_memory_short(context_))
    return;
  lock.unlock();
  watch_.close();  // waits for on_batch()
  lock.lock();
  reserved_.set(std::exchange(dropped_bytes_, 0));
  repeated_events_ = partial_events_;
  credit_owed_ = false;
  const uint64_t from_revision = revision_ + 1;
  lock.unlock();
  watch_.open(call_, range_, from_revision, flags_ | KVS_WATCH_REPORT_COMPACTED, /*credit=*/1);
}

size_t WatchStream::unsent_bytes() const {
  size_t bytes = text_.size();
  for (const SharedText& text : texts_) bytes += text->size();
  return bytes - taken_bytes_;
}

std::string WatchStream::take_text() {
  if (texts_.empty()) {
    charge_.set(0);
    return std::exchange(text_, {});
  }
  std::string piece = texts_.front()->substr(taken_bytes_, kSharedPieceBytes);
  taken_bytes_ += piece.size();
  if (taken_bytes_ < texts_.front()->size()) return piece;
  texts_.erase(texts_.begin());
  taken_bytes_ = 0;
  return piece;
}

StreamPiece WatchStream::take(uint64_t now_ns) {
  reopen_if_room();
  std::lock_guard lock(mutex_);
  const uint64_t retry_ns = dropped_bytes_ != 0 ? now_ns + kMemoryWaitNs : net::kNever;
  StreamPiece piece;
  if (format_ == WatchFormat::kDocument && !has_responded_) {
    piece = take_document(now_ns);
    piece.due_ns = std::min(piece.due_ns, retry_ns);
    return piece;
  }
  const bool first = due_ns_ == 0;
  if (unsent_bytes() == 0 && !ended_ && (first || now_ns >= due_ns_)) {
    // The first message tells the client its starting revision.
    if (with_progress_) {
      append_progress(format_, revision_, &text_);
    } else if (!first || format_ == WatchFormat::kEvents) {
      append_heartbeat(format_, revision_, &text_);
    }
  }
  piece.text = take_text();
  if (!piece.text.empty() || first) due_ns_ = now_ns + heartbeat_ns_;
  piece.end = ended_ && unsent_bytes() == 0;
  piece.due_ns = std::min(due_ns_, retry_ns);
  in_flight_bytes_ = piece.text.size();
  if (!ended_) allow_next();
  return piece;
}

StreamPiece WatchStream::take_document(uint64_t now_ns) {
  if (due_ns_ == 0) due_ns_ = now_ns + wait_ns_;
  StreamPiece piece;
  piece.due_ns = due_ns_;
  // If a revision is incomplete, wait for the rest of it even after the deadline.
  const bool timed_out = now_ns >= due_ns_ && texts_.empty();
  if (!complete_ && !ended_ && !timed_out) {
    if (now_ns >= due_ns_) piece.due_ns = UINT64_MAX;
    return piece;
  }
  ended_ = has_responded_ = true;
  drop_unfinished();
  piece.response = error_ ? error_response(*error_) : document();
  return piece;
}

Response WatchStream::document() {
  Response response;
  // Clients trust the header, so it must not repeat a start that they have put in the future.
  response.revision = revision_ == future_revision_ ? local_revision_ : revision_;
  taken_bytes_ = texts_.empty() ? 0 : 1;  // the first comma
  text_ = "],\"revision\":" + std::to_string(revision_) + "}\n";
  response.body = "{\"events\":[";
  while (unsent_bytes() != 0 && unsent_bytes() <= kSharedPieceBytes)
    response.body.append(take_text());
  response.more_bytes = unsent_bytes();
  return response;
}

}  // namespace kvstore::http
