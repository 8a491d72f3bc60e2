// A framed Thrift transport for long-lived connections with untrusted input.
//
// It differs from TFramedTransport as follows:
// - Received frames are reference counted, so messages reach the host without a copy.
// - The consumed-bytes counter is reset for every frame. Thrift 0.17 never resets it on a side that
//   only reads, and drops the connection after 100 MiB.
// - The frame size is checked before any allocation, and a message cannot span frames.
// - Reads and writes share one absolute deadline.
// - One socket read can receive several small frames.
// - A frame can be sent without blocking, and finished later if the socket is full.
// - The connection can use the host's TLS.
//
// Concurrency: one thread at a time.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include <kvstore/sdk/host.hpp>

#include <thrift/transport/TBufferTransports.h>
#include <thrift/transport/TSocket.h>

#include "tls_socket.hpp"

namespace kvstore::transport_thrift {

// A frame of up to this size is encoded without an allocation and can be received with one read.
inline constexpr uint32_t kBufferBytes = 64 << 10;

// The bytes of one received frame; the header and the bytes are one allocation.
class Frame {
 public:
  static Frame* allocate(size_t capacity);  // one reference; throws std::bad_alloc
  void add_references(uint32_t n) noexcept { references_.fetch_add(n, std::memory_order_relaxed); }
  // Drops one reference. Usable as kvs_buf::release. [any-thread]
  static void release(void* frame) noexcept;

  bool unshared() const noexcept { return references_.load(std::memory_order_acquire) == 1; }
  size_t capacity() const noexcept { return capacity_; }
  uint8_t* data() noexcept { return reinterpret_cast<uint8_t*>(this + 1); }

 private:
  explicit Frame(size_t capacity) : capacity_(capacity) {}
  std::atomic<uint32_t> references_{1};
  size_t capacity_;
};

struct FrameRelease {
  void operator()(Frame* f) const noexcept { Frame::release(f); }
};

class FrameTransport : public apache::thrift::transport::TFramedTransport {
 public:
  // Takes ownership of the connected socket `fd`.
  FrameTransport(int fd, sdk::Host host, uint32_t frame_bytes_max);

  // [any-thread] Makes every pending and later read or write fail at once.
  void interrupt() noexcept;
  bool interrupted() const noexcept { return interrupted_.load(); }

  // Sets the deadline for all later reads and writes; 0 means none. After the deadline, they throw
  // TTransportException(TIMED_OUT).
  void set_deadline(uint64_t deadline_ns) noexcept { deadline_ns_ = deadline_ns; }
  void set_frame_bytes_max(uint32_t n);

  // Performs the handshake of a session on fd(), before the first frame. This function and all
  // later reads and writes throw the errors of TlsSocket.
  void start_tls(sdk::TlsSession session);
  bool is_tls() const noexcept { return tls_ != nullptr; }
  // Returns the identity in the other side's certificate, or "" without TLS.
  std::string principal() { return is_tls() ? tls_->principal() : ""; }
  // Ends the connection. Returns true if the other side closed it too, before the deadline.
  bool finish() noexcept;

  // Waits for the next frame. Returns false if the peer closed the connection between frames.
  bool next_frame() { return readFrame(); }
  // Returns the number of unread bytes in the current frame.
  uint32_t remaining() const noexcept { return static_cast<uint32_t>(rBound_ - rBase_); }
  const uint8_t* position() const noexcept { return rBase_; }
  void skip(uint32_t n) noexcept { rBase_ += n; }
  Frame& frame() noexcept { return *frame_; }

  int fd() const noexcept { return fd_; }
  // Returns true if the remote end sent an HTTP response.
  bool is_http() const noexcept { return http_; }

  // Sends as much of the written frame as the socket accepts without blocking. Returns true if that
  // was all of it. Otherwise flush() must follow, which also reports a broken connection.
  bool try_flush() noexcept;
  // Sends the written frame, or the rest of it. Blocks, and throws TException.
  void flush() override;
  uint32_t readEnd() override;
  uint32_t readSlow(uint8_t* buf, uint32_t len) override;

 protected:
  bool readFrame() override;

 private:
  uint32_t receive(uint8_t* to, uint32_t n);
  uint32_t read_socket(uint8_t* to, uint32_t n);
  uint32_t write_socket(const uint8_t* from, uint32_t n);
  void prepare_frame(uint32_t size);
  uint32_t finish_frame() noexcept;
  int remaining_ms() const;

  std::shared_ptr<apache::thrift::transport::TSocket> socket_;
  std::unique_ptr<TlsSocket> tls_;  // null on a plain connection; destroyed before the socket
  const int fd_;
  sdk::Host host_;
  uint32_t frame_bytes_max_;
  uint64_t deadline_ns_ = 0;
  bool receive_armed_ = false;
  bool send_armed_ = false;
  bool in_frame_ = false;
  bool http_ = false;
  std::atomic<bool> interrupted_{false};
  uint32_t flushed_bytes_ = 0;  // the part of the written frame that try_flush() has sent
  std::unique_ptr<Frame, FrameRelease> frame_;
  std::unique_ptr<uint8_t[]> ahead_;  // read ahead: [ahead_begin_, ahead_end_)
  uint32_t ahead_begin_ = 0;
  uint32_t ahead_end_ = 0;
};

}  // namespace kvstore::transport_thrift
