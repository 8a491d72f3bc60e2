// Streams the events of an engine watch as an HTTP response.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "engine.hpp"
#include "text/watch_text.hpp"

namespace kvstore::http {

struct WatchPlan {
  kvs_range range{};  // borrowed during open()
  uint64_t from_revision = 1;
  bool with_prev = false;
  bool with_origin = false;
  bool with_progress = false;
  WatchFormat format = WatchFormat::kEvents;
  uint64_t heartbeat_ms = 0;
  uint64_t wait_ms = 0;  // long poll only
};

// Memory: the engine delivers one batch at a time. The next batch is requested only while less than
// kBufferMax bytes are unsent. A batch is about 128 KiB, or one change with two 1 MiB values. A
// client that stops reading typically holds a few hundred KiB, and never more than 4 MiB.
//
// Concurrency: an engine thread adds events, and the event loop calls take().
class WatchStream final : public Stream {
 public:
  static constexpr size_t kBufferMax = 128 << 10;
  // Size limit for the response to a long poll. A first revision that exceeds it causes a 413
  // error.
  static constexpr size_t kDocumentMax = 4 << 20;

  // Throws ApiError when the engine refuses the watch.
  static std::unique_ptr<WatchStream> open(std::shared_ptr<Engine> engine, const kvs_call& call,
                                           const WatchPlan& plan);
  ~WatchStream() override;

  void start(std::function<void()> wake) override;
  StreamPiece take(uint64_t now_ns) override;

 private:
  WatchStream(std::shared_ptr<Engine> engine, const WatchPlan& plan);
  static void on_batch(void* user, kvs_status status, const kvs_event* e, uint32_t n,
                       uint64_t revision) noexcept;
  void add(const kvs_event* e, uint32_t n, uint64_t revision);
  void add_to_document(const kvs_event* e, uint32_t n, uint64_t revision);
  void end(kvs_status status, uint64_t revision);
  void allow_next();
  StreamPiece take_document(uint64_t now_ns);
  Response document() const;

  const std::shared_ptr<Engine> engine_;
  const WatchFormat format_;
  const bool with_progress_;
  const uint64_t heartbeat_ns_;
  const uint64_t wait_ns_;
  kvs_watch* handle_ = nullptr;  // written by the engine before its first callback

  std::mutex mutex_;  // guards what follows
  std::function<void()> wake_;
  std::string text_;
  size_t in_flight_bytes_ = 0;  // bytes returned by take() that may still be unsent
  bool credit_owed_ = false;
  bool ended_ = false;
  uint64_t revision_;       // changes up to here are in text_ or were taken
  uint64_t due_ns_ = 0;     // time of the next heartbeat, or deadline of a long poll
  bool complete_ = false;   // long poll: the response is ready
  size_t whole_bytes_ = 0;  // length of the complete revisions in text_
  std::optional<ApiError> error_;
};

}  // namespace kvstore::http
