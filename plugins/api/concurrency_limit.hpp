// Limits on the number or total size of concurrent requests.
#pragma once

#include <atomic>
#include <cstdint>
#include <utility>

#include <kvstore/sdk/fair_share.hpp>

#include "net/metrics.hpp"

namespace kvstore::api {

// A lock-free counter of used slots, with a limit. [any-thread]
class ConcurrencyLimit {
 public:
  // `gauge` reports the usage. It may be null.
  explicit ConcurrencyLimit(uint64_t limit, net::Load* gauge = nullptr)
      : limit_(limit), gauge_(gauge) {}

  uint64_t limit() const { return limit_; }
  uint64_t used() const { return used_.load(std::memory_order_relaxed); }

  // Acquires slots. Returns false if too few are free.
  bool try_acquire(uint64_t slots = 1) {
    uint64_t used = used_.load(std::memory_order_relaxed);
    do {
      if (slots > limit_ - used) return false;
    } while (!used_.compare_exchange_weak(used, used + slots, std::memory_order_relaxed));
    if (gauge_ != nullptr) gauge_->enter();
    return true;
  }
  sdk::FairShare& shares() { return shares_; }
  void release(uint64_t slots = 1) {
    used_.fetch_sub(slots, std::memory_order_relaxed);
    if (gauge_ != nullptr) gauge_->leave();
  }

 private:
  const uint64_t limit_;
  net::Load* const gauge_;
  sdk::FairShare shares_{limit_};
  std::atomic<uint64_t> used_{0};
};

// Owns slots that were acquired with try_acquire(). The destructor releases them.
class Permit {
 public:
  Permit() = default;
  explicit Permit(ConcurrencyLimit* limit, uint64_t slots = 1) : limit_(limit), slots_(slots) {}
  Permit(Permit&& other) noexcept
      : limit_(std::exchange(other.limit_, nullptr)),
        slots_(other.slots_),
        claim_(std::move(other.claim_)) {}
  Permit& operator=(Permit&& other) noexcept {
    std::swap(limit_, other.limit_);
    std::swap(slots_, other.slots_);
    std::swap(claim_, other.claim_);
    return *this;
  }
  ~Permit() { release(); }

  // Acquires slots for a client. The permit is not held if they exceed the limit or its share.
  static Permit acquire(ConcurrencyLimit* limit, uint64_t client, uint64_t slots = 1) {
    if (!limit->try_acquire(slots)) return {};
    Permit permit(limit, slots);
    if (!limit->shares().admit(client, slots, limit->used(), &permit.claim_)) permit.release();
    return permit;
  }

  bool is_held() const { return limit_ != nullptr; }
  void release() {
    if (limit_ != nullptr) std::exchange(limit_, nullptr)->release(slots_);
    claim_.reset();
  }

 private:
  ConcurrencyLimit* limit_ = nullptr;
  uint64_t slots_ = 0;
  sdk::FairShare::Claim claim_;
};

}  // namespace kvstore::api
