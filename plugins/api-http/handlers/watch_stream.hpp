// Streams the events of an engine watch as an HTTP response.
#pragma once

#include <cstdint>
#include <mutex>
#include <optional>
#include <string>

#include "api/call.hpp"
#include "message.hpp"
#include "options.hpp"
#include "text/watch_text.hpp"

namespace kvstore::http {

struct WatchPlan {
  kvs_range range{};  // borrowed by the constructor of WatchStream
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
  std::optional<Response> response;  // ends a long poll
  uint64_t due_ns = net::kNever;     // when to call take() again without a wake
};

// Memory: the engine delivers one batch at a time. The next batch is requested only while less than
// kBufferMax bytes are unsent. A batch is about 128 KiB, or one change with two 1 MiB values. A
// client that stops reading typically holds a few hundred KiB, and never more than 4 MiB.
//
// Concurrency: an engine thread adds events, and the event loop calls take().
class WatchStream {
 public:
  static constexpr size_t kBufferMax = 128 << 10;
  // Size limit for the response to a long poll. A first revision that exceeds it causes a 413
  // error.
  static constexpr size_t kDocumentMax = 4 << 20;

  // Wakes `reader` when take() has new data. Throws EngineError when the engine refuses the watch.
  WatchStream(api::Call* reader, const kvs_call& call, const WatchPlan& plan);

  // Call it only when the client has read most of the previous piece.
  StreamPiece take(uint64_t now_ns);

 private:
  void on_batch(kvs_status status, std::span<const kvs_event> events, uint64_t revision);
  void add(std::span<const kvs_event> events, uint64_t revision);
  void add_to_document(std::span<const kvs_event> events, uint64_t revision);
  void end(kvs_status status, uint64_t revision);
  void allow_next();
  StreamPiece take_document(uint64_t now_ns);
  Response document() const;

  api::Call* const reader_;
  const WatchFormat format_;
  const bool with_progress_;
  const uint64_t heartbeat_ns_;
  const uint64_t wait_ns_;
  const uint64_t local_revision_;
  const uint64_t future_revision_;  // the one before a start in the future, or else local_revision_

  std::mutex mutex_;  // guards what follows
  std::string text_;
  size_t in_flight_bytes_ = 0;  // bytes returned by take() that may still be unsent
  bool credit_owed_ = false;
  bool ended_ = false;
  uint64_t revision_;       // changes up to here are in text_ or were taken
  uint64_t due_ns_ = 0;     // time of the next heartbeat, or deadline of a long poll
  bool complete_ = false;   // long poll: the response is ready
  size_t whole_bytes_ = 0;  // length of the complete revisions in text_
  std::optional<ApiError> error_;

  sdk::Watch watch_;
};

}  // namespace kvstore::http
