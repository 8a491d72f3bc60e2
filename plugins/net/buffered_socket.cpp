#include "net/buffered_socket.hpp"

#include <utility>

#include "net/event_loop.hpp"

namespace kvstore::net {
namespace {

// Buffers above this size are released when they are empty.
constexpr size_t kKeptBytes = 16 << 10;

void clear(std::string* buffer) {
  if (buffer->capacity() > kKeptBytes) {
    std::string().swap(*buffer);
  } else {
    buffer->clear();
  }
}

}  // namespace

void BufferedSocket::take_events(uint32_t events) {
  if ((events & kReadable) != 0 || socket_.is_handshake_blocked()) may_receive_ = true;
  if ((events & kWritable) != 0) may_send_ = true;
}

Socket::Io BufferedSocket::receive(std::span<char> scratch) {
  if (!may_receive_) return Io::kLater;
  size_t bytes = 0;
  const Io io = socket_.receive(scratch, &bytes);
  const bool is_drained = bytes < scratch.size() && !socket_.has_buffered_input();
  if (io == Io::kLater || is_drained) may_receive_ = false;
  if (io != Io::kOk) return io;
  input_.erase(0, std::exchange(used_, 0));
  input_.append(scratch.data(), bytes);
  return io;
}

void BufferedSocket::consume(size_t bytes) {
  used_ += bytes;
  if (used_ != input_.size()) return;
  clear(&input_);
  used_ = 0;
}

Socket::Io BufferedSocket::send(uint64_t now_ns) {
  if (unsent() == 0 || !may_send_) return Io::kLater;
  size_t bytes = 0;
  const Io io = socket_.send(std::string_view(output_).substr(sent_), &bytes);
  if (io == Io::kLater) may_send_ = false;
  if (io != Io::kOk) return io;
  send_timeout.on_transferred(now_ns, bytes);
  sent_ += bytes;
  if (unsent() == 0) {
    clear(&output_);
    sent_ = 0;
  } else if (sent_ >= kKeptBytes && sent_ >= unsent()) {
    // Drop the sent bytes, because the buffer may never drain while more is being appended.
    output_.erase(0, std::exchange(sent_, 0));
  }
  return io;
}

}  // namespace kvstore::net
