// The timeout for one transfer to or from a client.
#pragma once

#include <algorithm>
#include <cstdint>

namespace kvstore::net {

// Allows a fixed time, plus the time that the bytes take at the minimum rate. Only time spent
// waiting for the client counts, so a busy engine does not cause a client to time out.
class TransferTimeout {
 public:
  TransferTimeout() = default;
  TransferTimeout(uint64_t timeout_ms, uint64_t min_bytes_per_second)
      : left_ns_(timeout_ms * 1'000'000), rate_(min_bytes_per_second) {}

  // Starts or continues waiting for the client. Returns the deadline.
  uint64_t wait(uint64_t now_ns) {
    if (since_ns_ == 0) since_ns_ = now_ns;
    return since_ns_ + left_ns_;
  }
  // Returns true if the current wait has lasted `ms`, however much time earlier bytes have earned.
  bool has_waited(uint64_t now_ns, uint64_t ms) const {
    return since_ns_ != 0 && now_ns - since_ns_ >= ms * 1'000'000;
  }
  void on_transferred(uint64_t now_ns, uint64_t bytes) {
    if (since_ns_ != 0) left_ns_ -= std::min(left_ns_, now_ns - since_ns_);
    since_ns_ = 0;
    left_ns_ += bytes * kNsPerSecond / rate_;
  }

 private:
  static constexpr uint64_t kNsPerSecond = 1'000'000'000;
  uint64_t left_ns_ = 0;
  uint64_t rate_ = 1;
  uint64_t since_ns_ = 0;  // start of the current wait; 0: not waiting
};

}  // namespace kvstore::net
