// Reads a response's body from its source on the work pool, a piece at a time.
#pragma once

#include <atomic>
#include <memory>
#include <string>
#include <utility>

#include "net/event_loop.hpp"
#include "net/work_pool.hpp"
#include "server/response_text.hpp"

namespace kvstore::http {

// Usage, on the connection's event loop: call fetch(), wait until the connection is woken and
// is_ready() is true, then call take(). Repeat until at_end().
class SourceReader final : public net::Work, public std::enable_shared_from_this<SourceReader> {
 public:
  // The first piece includes the response header. If it cannot be read, an error response replaces
  // it.
  SourceReader(Response response, ResponseContext context, net::WorkPool* pool)
      : response_(std::move(response)), context_(std::move(context)), pool_(pool) {}

  void fetch(std::shared_ptr<net::Channel> connection);
  bool is_ready() const { return ready_.load(std::memory_order_acquire); }
  // Returns the bytes to send.
  std::string take() { return std::exchange(text_, {}); }
  bool at_end() const { return ended_; }
  // If true, the body is incomplete. Close the connection after sending the bytes taken so far.
  bool has_failed() const { return failed_; }
  // Destroys the source on the work pool, because its destructor may block.
  void close();

 private:
  void run() noexcept override;
  void read_piece();

  Response response_;
  const ResponseContext context_;
  net::WorkPool* const pool_;
  std::shared_ptr<net::Channel> connection_;  // set while a piece is being read
  std::string text_;
  uint64_t sent_ = 0;  // bytes read from the source
  bool begun_ = false;
  bool ended_ = false;
  bool failed_ = false;
  std::atomic<bool> ready_{false};
};

}  // namespace kvstore::http
