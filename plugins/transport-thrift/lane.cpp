#include "lane.hpp"

#include <algorithm>
#include <string>
#include <utility>

#include <pthread.h>

namespace kvstore::transport_thrift {
namespace {

// Overhead charged per message, so that the number of empty messages is also bounded.
constexpr uint64_t kMessageCost = sizeof(QueuedMessage) + 16;

// The largest cost of a batch that is sent directly. kMessageCost exceeds the overhead on the wire,
// so such a batch fits in the channel's buffer.
constexpr uint32_t kDirectBytesMax = kBufferBytes;
static_assert(kDirectBytesMax / kMessageCost <= kBatchMessagesMax);

uint64_t charge(const QueuedMessage& m) {
  return m.bytes + kMessageCost;
}

void release(const QueuedMessage& m) noexcept {
  if (m.message.release != nullptr) m.message.release(m.message.owner);
}

// Returns the total size of the parts, or max + 1 if it exceeds `max`.
uint64_t total_bytes(const kvs_tx_message& m, uint64_t max) {
  uint64_t total = 0;
  for (uint32_t i = 0; i < m.part_count; ++i) {
    if (m.parts[i].len > max - total) return max + 1;
    total += m.parts[i].len;
  }
  return total;
}

// Returns the number of leading messages that form the next frame: at least one.
size_t next_frame_count(std::span<const QueuedMessage> messages, uint64_t bytes_max) {
  size_t count = 0;
  uint64_t bytes = 0;
  for (const QueuedMessage& m : messages) {
    bytes += m.bytes + kMessagePrefixBytes;
    if (count == kBatchMessagesMax || (count != 0 && bytes > bytes_max)) break;
    ++count;
  }
  return count;
}

}  // namespace

void Lane::start() {
  thread_ = std::thread([this] { run(); });
}

void Lane::stop() {
  {
    std::lock_guard lock(mutex_);
    stopping_ = true;
    work_.notify_all();
  }
  if (thread_.joinable()) thread_.join();
}

void Lane::open(std::shared_ptr<Channel> channel, uint64_t session) {
  std::lock_guard lock(mutex_);
  channel_ = std::move(channel);
  session_ = session;
  failed_ = false;
  paused_ = false;
}

void Lane::close() {
  Messages dropped;
  {
    std::unique_lock lock(mutex_);
    channel_.reset();
    owes_writable_ = false;
    idle_.wait(lock, [this] { return !writing_; });
    dropped.swap(queue_);
    encoded_count_ = 0;
    bytes_ = 0;
  }
  for (const QueuedMessage& m : dropped) release(m);
  context_.counters.messages_dropped += dropped.size();
}

void Lane::pause() {
  std::unique_lock lock(mutex_);
  paused_ = true;
  idle_.wait(lock, [this] { return !writing_ && encoded_count_ == 0; });
}

void Lane::resume(std::shared_ptr<Channel> channel) {
  std::lock_guard lock(mutex_);
  channel_ = std::move(channel);
  paused_ = false;
  work_.notify_one();
}

uint64_t Lane::queued_bytes() const {
  std::lock_guard lock(mutex_);
  return bytes_;
}

bool Lane::failed() const {
  std::lock_guard lock(mutex_);
  return failed_;
}

// Requires mutex_.
kvs_status Lane::take(const kvs_tx_message& m, kvs_error* err) {
  const uint64_t max = context_.settings.message_bytes_max;
  if (m.flags != 0) return sdk::fail(err, KVS_E_UNSUPPORTED, "unknown message flags");
  if (m.part_count != 0 && m.parts == nullptr)
    return sdk::fail(err, KVS_E_INVALID, "parts is NULL");
  uint64_t size = total_bytes(m, max);
  if (size > max) {
    return sdk::fail(err, KVS_E_INVALID,
                     "the message is larger than " + std::to_string(max) + " bytes");
  }
  QueuedMessage queued{m, static_cast<uint32_t>(size)};
  if (bytes_ != 0 && bytes_ + charge(queued) > context_.settings.lane_queue_bytes_max) {
    owes_writable_ = true;
    return sdk::fail(err, KVS_E_BUSY, "the queue of this lane is full");
  }
  queue_.push_back(queued);
  bytes_ += charge(queued);
  return KVS_OK;
}

kvs_status Lane::send(const kvs_tx_message* m, uint32_t n, uint32_t* accepted, kvs_error* err) {
  kvs_status status = KVS_OK;
  bool wake = false;
  {
    std::lock_guard lock(mutex_);
    if (channel_ == nullptr || failed_) {
      return sdk::fail(err, KVS_E_UNREACHABLE, "the peer is not connected");
    }
    const bool idle = queue_.empty() && !writing_ && !paused_;
    while (status == KVS_OK && *accepted < n) {
      status = take(m[*accepted], err);
      if (status == KVS_OK) ++*accepted;
    }
    if (idle && *accepted != 0) wake = !send_directly();
  }
  if (wake) work_.notify_one();
  if (status == KVS_E_BUSY) context_.counters.sends_refused++;
  return status;
}

// Tries to send the whole queue as one frame, without blocking. Returns false if the thread must
// take over. Events and failures are left to it, because send() must not call back.
// Requires mutex_, and that the lane was idle before these messages.
bool Lane::send_directly() {
  // The host sends forwarded requests one per call. Only the queue combines them into frames.
  if (lane_ == KVS_LANE_CLIENT) return false;
  if (owes_writable_) return false;
  if (bytes_ > std::min(kDirectBytesMax, context_.settings.batch_bytes_max)) return false;
  channel_->encode(queue_);
  if (!channel_->try_flush()) {
    encoded_count_ = queue_.size();
    return false;
  }
  count_sent(queue_);
  context_.counters.frames_sent_directly++;
  for (const QueuedMessage& m : queue_) release(m);
  queue_.clear();
  bytes_ = 0;
  return true;
}

// Requires mutex_. A paused lane still completes a frame that send() has begun.
bool Lane::has_work() const {
  return channel_ && !failed_ && !queue_.empty() && (!paused_ || encoded_count_ != 0);
}

void Lane::run() {
  ::pthread_setname_np(::pthread_self(), "peer-send");
  Messages messages;
  std::unique_lock lock(mutex_);
  for (;;) {
    work_.wait(lock, [this] { return stopping_ || has_work(); });
    if (stopping_) return;
    messages.swap(queue_);
    const size_t encoded_count = std::exchange(encoded_count_, 0);
    std::shared_ptr<Channel> channel = channel_;
    writing_ = true;
    lock.unlock();
    bool ok = write_all(*channel, messages, encoded_count);
    messages.clear();
    channel.reset();
    lock.lock();
    writing_ = false;
    if (!ok) failed_ = true;
    idle_.notify_all();
    if (!ok) {
      lock.unlock();
      callbacks_.on_failed();
      lock.lock();
    }
  }
}

// Writes the messages in one or more frames. The first `encoded_count` of them are already in the
// channel's buffer. Releases all of them, even on failure.
bool Lane::write_all(Channel& channel, std::span<const QueuedMessage> messages,
                     size_t encoded_count) {
  bool ok = true;
  for (bool encoded = encoded_count != 0; !messages.empty(); encoded = false) {
    const auto frame = messages.first(
        encoded ? encoded_count : next_frame_count(messages, context_.settings.batch_bytes_max));
    messages = messages.subspan(frame.size());
    if (ok) {
      try {
        if (!encoded) channel.encode(frame);
        channel.flush();
        count_sent(frame);
      } catch (const std::exception& e) {
        context_.host.log(KVS_LEVEL_INFO,
                          "lane " + std::to_string(lane_) + ": cannot write: " + e.what());
        ok = false;
      }
    }
    if (!ok) context_.counters.messages_dropped += frame.size();
    uint64_t charged = 0;
    for (const QueuedMessage& m : frame) {
      charged += charge(m);
      release(m);
    }
    account_written(charged);
  }
  return ok;
}

void Lane::count_sent(std::span<const QueuedMessage> frame) {
  uint64_t bytes = 0;
  for (const QueuedMessage& m : frame) bytes += m.bytes + kMessagePrefixBytes;
  context_.counters.frames_sent++;
  context_.counters.messages_sent += frame.size();
  context_.counters.bytes_sent += bytes;
}

void Lane::account_written(uint64_t bytes) {
  uint64_t session = 0;
  {
    std::lock_guard lock(mutex_);
    bytes_ -= bytes;
    if (!owes_writable_ || bytes_ > context_.settings.lane_queue_bytes_max / 2) return;
    owes_writable_ = false;
    session = session_;
  }
  callbacks_.on_writable(session, lane_);
}

}  // namespace kvstore::transport_thrift
