// An instance must not be used after a failed write or sync.  The latch records the first such
// failure and returns it from every later call.
#pragma once

#include <atomic>
#include <cerrno>
#include <mutex>
#include <string>

#include <kvstore/sdk/guard.hpp>

namespace kvstore::sdk {

// NO_MEMORY, NO_SPACE, IO, CORRUPT, INTERNAL: the instance cannot be trusted any more.
inline bool is_environment_failure(kvs_status status) {
  return status <= KVS_E_NO_MEMORY;
}

// Only exceptions thrown by `fn` set the latch.  A returned status is either a normal outcome or
// comes from the host's sink.  [any-thread]
class FailureLatch {
 public:
  // Runs a write unless the latch is set.  An environment failure sets the latch.
  template <typename Fn>
  kvs_status write(kvs_error* err, Fn&& fn) noexcept {
    return run(err, std::forward<Fn>(fn), /*reads=*/false);
  }
  // Runs a read.  Only INTERNAL sets the latch: after a shortage or an unreadable block, the rest
  // of the instance is still usable.
  template <typename Fn>
  kvs_status read(kvs_error* err, Fn&& fn) noexcept {
    return run(err, std::forward<Fn>(fn), /*reads=*/true);
  }
  bool is_set() const { return code_.load(std::memory_order_acquire) != KVS_OK; }

  // Throws the latched failure, if any; for use inside loops.
  void check() const {
    if (is_set()) throw_latched();
  }

 private:
  template <typename Fn>
  kvs_status run(kvs_error* err, Fn&& fn, bool reads) noexcept {
    kvs_error local = make_error();
    if (err == nullptr) err = &local;
    bool threw = false;
    kvs_status status = guard(err, [&]() -> kvs_status {
      if (!reads || !lacks_only_names_.load(std::memory_order_relaxed)) check();
      threw = true;
      if constexpr (std::is_void_v<std::invoke_result_t<Fn>>) {
        fn();
        threw = false;
        return KVS_OK;
      } else {
        kvs_status result = fn();
        threw = false;
        return result;
      }
    });
    if (threw && (reads ? status == KVS_E_INTERNAL : is_environment_failure(status)))
      set(status, err);
    return status;
  }

  void set(kvs_status status, const kvs_error* err) noexcept {
    std::lock_guard lock(mutex_);
    if (is_set()) return;
    try {
      message_ = err->struct_size >= sizeof(kvs_error) ? err->message : "";
    } catch (...) {
      message_.clear();  // the code alone still latches
    }
    lacks_only_names_ = err->struct_size >= sizeof(kvs_error) && err->sys_errno == ENOENT;
    code_.store(status, std::memory_order_release);
  }

  [[noreturn]] void throw_latched() const {
    std::lock_guard lock(mutex_);
    constexpr const char* kPrefix = "stopped after an earlier failure: ";
    const bool prefixed = message_.rfind(kPrefix, 0) == 0;
    throw Error(code_.load(std::memory_order_acquire), (prefixed ? "" : kPrefix) + message_);
  }

  std::atomic<kvs_status> code_{KVS_OK};
  // The directory has vanished.  The open files may be the last copy, so reads go on.
  std::atomic<bool> lacks_only_names_{false};
  mutable std::mutex mutex_;
  std::string message_;
};

}  // namespace kvstore::sdk
