// A limit on waiting work, of which one source can use only a part.  [any-thread]
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <string>

namespace kvstore::node::runtime {

class SharedBudget {
 public:
  SharedBudget(uint64_t units_max, uint64_t source_units_max)
      : units_max_(units_max), source_units_max_(source_units_max) {}

  // Returns false if the units do not fit.  A source's first item may exceed the source's limit.
  bool try_acquire(const std::string& source, uint64_t units) {
    std::lock_guard lock(mutex_);
    const auto held = sources_.find(source);
    if (units_ + units > units_max_) return false;
    if (held != sources_.end() && held->second + units > source_units_max_) return false;
    sources_[source] += units;
    units_ += units;
    return true;
  }
  void release(const std::string& source, uint64_t units) {
    std::lock_guard lock(mutex_);
    units_ -= units;
    if ((sources_[source] -= units) == 0) sources_.erase(source);
  }

 private:
  const uint64_t units_max_;
  const uint64_t source_units_max_;
  std::mutex mutex_;
  uint64_t units_ = 0;
  std::map<std::string, uint64_t> sources_;
};

}  // namespace kvstore::node::runtime
