// Limits on the number or total size of concurrent requests.
#pragma once

#include <atomic>
#include <cstdint>
#include <utility>

#include "load.hpp"

namespace kvstore::http {

// A lock-free counter of used slots, with a limit. [any-thread]
class Places {
 public:
  // `shown` is the gauge that reports the usage. It may be null.
  explicit Places(uint64_t limit, Load* shown = nullptr) : limit_(limit), shown_(shown) {}

  uint64_t limit() const { return limit_; }
  uint64_t used() const { return used_.load(std::memory_order_relaxed); }

  // Acquires slots. Returns false if too few are free.
  bool enter(uint64_t places = 1) {
    uint64_t used = used_.load(std::memory_order_relaxed);
    do {
      if (places > limit_ - used) return false;
    } while (!used_.compare_exchange_weak(used, used + places, std::memory_order_relaxed));
    if (shown_ != nullptr) shown_->enter();
    return true;
  }
  void leave(uint64_t places = 1) {
    used_.fetch_sub(places, std::memory_order_relaxed);
    if (shown_ != nullptr) shown_->leave();
  }

 private:
  const uint64_t limit_;
  Load* const shown_;
  std::atomic<uint64_t> used_{0};
};

// Owns slots that were acquired with enter(). The destructor releases them.
class Place {
 public:
  Place() = default;
  explicit Place(Places* of, uint64_t places = 1) : of_(of), places_(places) {}
  Place(Place&& other) noexcept : of_(std::exchange(other.of_, nullptr)), places_(other.places_) {}
  Place& operator=(Place&& other) noexcept {
    std::swap(of_, other.of_);
    std::swap(places_, other.places_);
    return *this;
  }
  ~Place() { give_back(); }

  void give_back() {
    if (of_ != nullptr) std::exchange(of_, nullptr)->leave(places_);
  }

 private:
  Places* of_ = nullptr;
  uint64_t places_ = 0;
};

}  // namespace kvstore::http
