#include "frame_transport.hpp"

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <new>
#include <utility>

#include <arpa/inet.h>
#include <sys/socket.h>

#include "socket.hpp"

namespace kvstore::transport_thrift {

namespace {

using apache::thrift::TConfiguration;
using apache::thrift::transport::TFramedTransport;
using apache::thrift::transport::TSocket;
using apache::thrift::transport::TTransportException;

constexpr uint32_t kPrefix = sizeof(uint32_t);
constexpr uint32_t kKeepBytes = 4 << 20;              // larger buffers are freed after use
constexpr uint32_t kHttpResponsePrefix = 0x48545450;  // "HTTP" read as a frame size
constexpr uint32_t kHttpGetPrefix = 0x47455420;       // "GET "
constexpr uint32_t kTlsHandshakePrefix = 0x1603;      // record type and major version
constexpr int kNoLimit = 0x7fffffff;
// Large enough for control messages to reuse a frame, but small, because the host may keep frames.
constexpr uint32_t kFrameBytesMin = 256;

std::shared_ptr<TConfiguration> limits(uint32_t message_bytes_max) {
  return std::make_shared<TConfiguration>(static_cast<int>(message_bytes_max), kNoLimit);
}

std::shared_ptr<TSocket> adopt(int fd) {
  auto socket = std::make_shared<TSocket>(fd, limits(kNoLimit));
  socket->setLinger(false, 0);  // Thrift's default throws away unsent bytes on close
  return socket;
}

}  // namespace

Frame* Frame::allocate(size_t capacity) {
  void* memory = std::malloc(sizeof(Frame) + capacity);
  if (memory == nullptr) throw std::bad_alloc();
  return new (memory) Frame(capacity);
}

void Frame::release(void* frame) noexcept {
  auto* f = static_cast<Frame*>(frame);
  if (f->references_.fetch_sub(1, std::memory_order_acq_rel) != 1) return;
  f->~Frame();
  std::free(f);
}

FrameTransport::FrameTransport(int fd, sdk::Host host, uint32_t frame_bytes_max)
    : TFramedTransport(adopt(fd), kBufferBytes, kKeepBytes, limits(frame_bytes_max)),
      socket_(std::static_pointer_cast<TSocket>(transport_)),
      fd_(fd),
      host_(host),
      frame_bytes_max_(frame_bytes_max),
      ahead_(new uint8_t[kBufferBytes]) {}

void FrameTransport::interrupt() noexcept {
  interrupted_.store(true);
  ::shutdown(fd_, SHUT_RDWR);
}

void FrameTransport::set_frame_bytes_max(uint32_t n) {
  frame_bytes_max_ = n;
  configuration_->setMaxMessageSize(static_cast<int>(n));
  resetConsumedMessageSize();
}

void FrameTransport::start_tls(sdk::TlsSession session) {
  tls_ = std::make_unique<TlsSocket>(std::move(session), fd_, host_);
  tls_->handshake(deadline_ns_);
}

bool FrameTransport::finish() noexcept {
  if (is_tls()) tls_->shutdown();
  return close_gracefully(fd_, host_, deadline_ns_);
}

// Returns the timeout for the socket, where 0 means none.
int FrameTransport::remaining_ms() const {
  if (deadline_ns_ == 0) return 0;
  uint64_t now = host_.now_ns();
  if (now >= deadline_ns_) throw TTransportException(TTransportException::TIMED_OUT, "timed out");
  return static_cast<int>(std::min<uint64_t>((deadline_ns_ - now) / 1'000'000 + 1, 3'600'000));
}

uint32_t FrameTransport::read_socket(uint8_t* to, uint32_t n) {
  if (is_tls()) return tls_->read(to, n, deadline_ns_);
  if (deadline_ns_ != 0 || receive_armed_) socket_->setRecvTimeout(remaining_ms());
  receive_armed_ = deadline_ns_ != 0;
  return socket_->read(to, n);
}

// Writes at least one byte and returns the count.
uint32_t FrameTransport::write_socket(const uint8_t* from, uint32_t n) {
  if (is_tls()) return tls_->write(from, n, deadline_ns_);
  if (deadline_ns_ != 0 || send_armed_) socket_->setSendTimeout(remaining_ms());
  send_armed_ = deadline_ns_ != 0;
  const uint32_t sent = socket_->write_partial(from, n);
  if (sent == 0) throw TTransportException(TTransportException::TIMED_OUT, "timed out");
  return sent;
}

// Reads up to `n` bytes and returns the count, or 0 at the end of the connection.
uint32_t FrameTransport::receive(uint8_t* to, uint32_t n) {
  if (ahead_begin_ == ahead_end_ && n < kBufferBytes) {
    ahead_end_ = read_socket(ahead_.get(), kBufferBytes);
    ahead_begin_ = 0;
  }
  if (ahead_begin_ == ahead_end_) return n < kBufferBytes ? 0 : read_socket(to, n);
  uint32_t got = std::min(n, ahead_end_ - ahead_begin_);
  std::memcpy(to, ahead_.get() + ahead_begin_, got);
  ahead_begin_ += got;
  return got;
}

// Reuses the previous frame if the host has released all its messages.
void FrameTransport::prepare_frame(uint32_t size) {
  if (frame_ != nullptr && frame_->unshared() && frame_->capacity() >= size) return;
  frame_.reset();
  frame_.reset(Frame::allocate(std::max(size, kFrameBytesMin)));
}

bool FrameTransport::readFrame() {
  // Between frames the socket is usually empty, so waiting first saves a read.
  if (is_tls() && ahead_begin_ == ahead_end_) tls_->wait_for_input(deadline_ns_);
  uint32_t size = 0;
  for (uint32_t have = 0; have < sizeof size;) {
    uint32_t got = receive(reinterpret_cast<uint8_t*>(&size) + have,
                           static_cast<uint32_t>(sizeof size) - have);
    if (got == 0 && have == 0) return false;
    if (got == 0)
      throw TTransportException(TTransportException::END_OF_FILE, "truncated frame header");
    have += got;
  }
  size = ntohl(size);
  http_ = size == kHttpResponsePrefix;
  if (size > frame_bytes_max_) {
    if (size == kHttpGetPrefix) {
      throw TTransportException(
          TTransportException::CORRUPTED_DATA,
          "frame too large: this is an HTTP request, from a client with the wrong port or from "
          "etcd, which cannot form a cluster with kvstore");
    }
    if (size >> 16 == kTlsHandshakePrefix) {
      throw TTransportException(TTransportException::CORRUPTED_DATA,
                                "the other node uses TLS, but tls.peers is off on this node: set "
                                "tls.dir here");
    }
    throw TTransportException(TTransportException::CORRUPTED_DATA,
                              "frame too large: " + std::to_string(size) + " bytes, the limit is " +
                                  std::to_string(frame_bytes_max_));
  }
  prepare_frame(size);
  for (uint32_t have = 0; have < size;) {
    uint32_t got = receive(frame_->data() + have, size - have);
    if (got == 0) throw TTransportException(TTransportException::END_OF_FILE, "truncated frame");
    have += got;
  }
  setReadBuffer(frame_->data(), size);
  resetConsumedMessageSize();
  in_frame_ = true;
  return true;
}

uint32_t FrameTransport::readSlow(uint8_t* buf, uint32_t len) {
  if (in_frame_) {
    throw TTransportException(TTransportException::CORRUPTED_DATA,
                              "a message is longer than its frame");
  }
  if (!readFrame()) return 0;
  uint32_t got = std::min(len, remaining());
  std::memcpy(buf, rBase_, got);
  rBase_ += got;
  return got;
}

uint32_t FrameTransport::readEnd() {
  setReadBuffer(nullptr, 0);
  in_frame_ = false;
  if (frame_ != nullptr && frame_->capacity() > kKeepBytes) frame_.reset();
  resetConsumedMessageSize();
  return 0;
}

// Fills in the size prefix of the written frame. Returns the size including the prefix.
uint32_t FrameTransport::finish_frame() noexcept {
  const auto total = static_cast<uint32_t>(wBase_ - wBuf_.get());
  const uint32_t size = htonl(total - kPrefix);
  std::memcpy(wBuf_.get(), &size, kPrefix);
  return total;
}

bool FrameTransport::try_flush() noexcept {
  const uint32_t total = finish_frame();
  const ssize_t result = is_tls() ? tls_->try_write(wBuf_.get(), total)
                                  : ::send(fd_, wBuf_.get(), total, MSG_DONTWAIT | MSG_NOSIGNAL);
  const uint32_t sent = result < 0 ? 0 : static_cast<uint32_t>(result);
  if (sent < total) {
    flushed_bytes_ = sent;
    return false;
  }
  wBase_ = wBuf_.get() + kPrefix;
  return true;
}

void FrameTransport::flush() {
  uint8_t* begin = wBuf_.get();
  const uint32_t total = finish_frame();
  wBase_ = begin + kPrefix;
  for (uint32_t sent = std::exchange(flushed_bytes_, 0); sent < total;) {
    sent += write_socket(begin + sent, total - sent);
  }
  if (wBufSize_ > bufReclaimThresh_) {
    wBufSize_ = kBufferBytes;
    wBuf_.reset(new uint8_t[wBufSize_]);
    setWriteBuffer(wBuf_.get(), wBufSize_);
    wBase_ += kPrefix;
  }
}

}  // namespace kvstore::transport_thrift
