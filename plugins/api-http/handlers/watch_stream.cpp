#include "handlers/watch_stream.hpp"

#include <algorithm>
#include <utility>

#include "text/json_text.hpp"

namespace kvstore::http {
namespace {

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

WatchStream::WatchStream(api::Call* reader, const kvs_call& call, const WatchPlan& plan)
    : reader_(reader),
      format_(plan.format),
      with_progress_(plan.with_progress),
      heartbeat_ns_(plan.heartbeat_ms * kNsPerMs),
      wait_ns_(plan.wait_ms * kNsPerMs),
      local_revision_(plan.local_revision),
      future_revision_(std::max(plan.from_revision - 1, local_revision_)),
      revision_(plan.from_revision - 1),
      watch_(reader->scheduler().context().engine, std::bind_front(&WatchStream::on_batch, this)) {
  uint32_t flags = KVS_WATCH_PROGRESS | (plan.with_prev ? uint32_t{KVS_WATCH_PREV} : 0u);
  if (plan.with_origin) flags |= KVS_WATCH_ORIGIN;
  watch_.open(call, plan.range, plan.from_revision, flags, /*credit=*/1);
}

void WatchStream::on_batch(kvs_status status, std::span<const kvs_event> events,
                           uint64_t revision) {
  std::lock_guard lock(mutex_);
  try {
    if (ended_) return;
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

void WatchStream::add(std::span<const kvs_event> events, uint64_t revision) {
  for (const kvs_event& event : events) append_change(format_, event, &text_);
  revision_ = revision;
  if (events.empty()) return;
  credit_owed_ = true;
  allow_next();
}

void WatchStream::allow_next() {
  if (!credit_owed_ || text_.size() + in_flight_bytes_ >= kBufferMax) return;
  credit_owed_ = false;
  watch_.add_credit(1);
}

// A long poll returns one batch, plus the remainder of that batch's last revision.
void WatchStream::add_to_document(std::span<const kvs_event> events, uint64_t revision) {
  if (complete_) return;
  for (const kvs_event& event : events) {
    if (!text_.empty()) text_.push_back(',');
    append_change(format_, event, &text_);
    if ((event.flags & KVS_EVENT_MORE) == 0) whole_bytes_ = text_.size();
  }
  revision_ = revision;
  if (events.empty()) return;
  const bool whole = whole_bytes_ == text_.size();
  complete_ = whole || text_.size() > kDocumentMax;
  if (!complete_) return watch_.add_credit(1);
  if (!whole && whole_bytes_ == 0) {
    error_ = ApiError(413, "too_large",
                      "the changes of revision " + std::to_string(revision + 1) +
                          " exceed the limit of " + std::to_string(kDocumentMax) +
                          " bytes for a long poll: use a streaming watch");
  }
  text_.resize(whole_bytes_);
}

void WatchStream::end(kvs_status status, uint64_t revision) {
  ended_ = true;
  const ApiError error = end_error(status, revision);
  if (format_ == WatchFormat::kDocument) {
    // If there are complete revisions, return them instead of the error.
    if (whole_bytes_ == 0) error_ = error;
    text_.resize(whole_bytes_);
    complete_ = true;
    return;
  }
  // After a compaction the client cannot resume. It must read the current state first.
  append_watch_end(format_, error, status == KVS_E_COMPACTED ? 0 : revision + 1, &text_);
}

StreamPiece WatchStream::take(uint64_t now_ns) {
  std::lock_guard lock(mutex_);
  if (format_ == WatchFormat::kDocument) return take_document(now_ns);
  StreamPiece piece;
  const bool first = due_ns_ == 0;
  if (text_.empty() && !ended_ && (first || now_ns >= due_ns_)) {
    // The first message tells the client its starting revision.
    if (with_progress_) {
      append_progress(format_, revision_, &text_);
    } else if (!first || format_ == WatchFormat::kEvents) {
      append_heartbeat(format_, revision_, &text_);
    }
  }
  if (!text_.empty() || first) due_ns_ = now_ns + heartbeat_ns_;
  piece.text.swap(text_);
  piece.end = ended_;
  piece.due_ns = due_ns_;
  in_flight_bytes_ = piece.text.size();
  if (!ended_) allow_next();
  return piece;
}

StreamPiece WatchStream::take_document(uint64_t now_ns) {
  if (due_ns_ == 0) due_ns_ = now_ns + wait_ns_;
  StreamPiece piece;
  piece.due_ns = due_ns_;
  // If a revision is incomplete, wait for the rest of it even after the deadline.
  const bool timed_out = now_ns >= due_ns_ && text_.empty();
  if (!complete_ && !ended_ && !timed_out) {
    if (now_ns >= due_ns_) piece.due_ns = UINT64_MAX;
    return piece;
  }
  ended_ = true;
  piece.end = true;
  piece.response = error_ ? error_response(*error_) : document();
  return piece;
}

Response WatchStream::document() const {
  Response response;
  // Clients trust the header, so it must not repeat a start that they have put in the future.
  response.revision = revision_ == future_revision_ ? local_revision_ : revision_;
  response.body.reserve(text_.size() + 64);
  response.body.append("{\"events\":[").append(text_).append("],\"revision\":");
  append_number(revision_, &response.body);
  response.body.append("}\n");
  return response;
}

}  // namespace kvstore::http
