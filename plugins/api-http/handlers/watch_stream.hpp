// Streams the events of an engine watch as an HTTP response.
#pragma once

#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "api/call.hpp"
#include "context.hpp"
#include "message.hpp"
#include "text/watch_text.hpp"

namespace kvstore::http {

struct WatchPlan {
  kvs_range range{};
  uint64_t from_revision = 1;
  uint64_t local_revision = 0;  // of this node when the watch starts
  bool with_prev = false;
  bool with_origin = false;
  bool with_progress = false;
  WatchFormat format = WatchFormat::kEvents;
  uint64_t heartbeat_ms = 0;
  uint64_t wait_ms = 0;  // long poll only
};

struct StreamPiece {
  std::string text;                  // may be empty
  bool end = false;                  // this is the last piece
  std::optional<Response> response;  // of a long poll; with more_bytes, further pieces follow
  uint64_t due_ns = net::kNever;     // when to call take() again without a wake
};

// Memory: the engine delivers one batch at a time. The next batch is requested only while less than
// kBufferMax bytes are unsent. A batch is about 128 KiB, or one change with two 1 MiB values.
// Watches share the text of a large batch. While memory is short, one that has no such text drops
// the batch, and reads it again from the history later.
//
// Concurrency: an engine thread adds events, and the event loop calls take().
class WatchStream {
 public:
  static constexpr size_t kBufferMax = 128 << 10;
  // Size limit for the response to a long poll. A first revision that exceeds it causes a 413
  // error.
  static constexpr size_t kDocumentMax = 4 << 20;

  // Wakes `reader` when take() has new data. Throws EngineError when the engine refuses the watch.
  // Borrows the data of `call` and `plan`.
  WatchStream(Context* context, api::Call* reader, uint64_t group, const kvs_call& call,
              const WatchPlan& plan);

  // Call it only when the client has read most of the previous piece.  May throw EngineError.
  StreamPiece take(uint64_t now_ns);

 private:
  using Events = std::span<const kvs_event>;

  void on_batch(kvs_status status, Events events, uint64_t revision);
  // Returns false if there is no memory for their text.
  bool append(Events events);
  void append_text(Events events, std::string* out) const;
  void add(Events events, uint64_t revision);
  void add_to_document(Events events, uint64_t revision);
  void drop_unfinished();
  void end(kvs_status status, uint64_t revision);
  void allow_next();
  void reopen_if_room();
  size_t unsent_bytes() const;
  std::string take_text();
  StreamPiece take_document(uint64_t now_ns);
  Response document();

  Context& context_;
  api::Call* const reader_;
  const uint64_t group_;
  const kvs_call call_;
  const kvs_range range_;
  const uint32_t flags_;
  const WatchFormat format_;
  const bool with_progress_;
  const uint64_t heartbeat_ns_;
  const uint64_t wait_ns_;
  const uint64_t local_revision_;
  const uint64_t future_revision_;  // the one before a start in the future, or else local_revision_

  std::mutex mutex_;               // guards what follows
  std::vector<SharedText> texts_;  // they precede text_
  size_t taken_bytes_ = 0;         // of the first of them
  std::string text_;
  net::MemoryCharge charge_;    // of text_
  net::MemoryCharge reserved_;  // for the batch that was dropped, once it is requested again
  uint64_t dropped_bytes_ = 0;  // the size of that batch; 0: the watch is running
  size_t partial_events_ = 0;   // of the revision after revision_ that were added
  size_t repeated_events_ = 0;  // that a reopened watch delivers again
  size_t in_flight_bytes_ = 0;  // bytes returned by take() that may still be unsent
  bool credit_owed_ = false;
  bool ended_ = false;
  uint64_t revision_;           // changes up to here were added
  uint64_t due_ns_ = 0;         // time of the next heartbeat, or deadline of a long poll
  bool complete_ = false;       // long poll: the response is ready
  bool has_responded_ = false;  // long poll
  size_t whole_texts_ = 0;      // long poll: the number of texts_ with complete revisions
  std::optional<ApiError> error_;

  sdk::Watch watch_;
};

}  // namespace kvstore::http
