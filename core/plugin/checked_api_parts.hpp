// The objects behind the API proxy's handles (internal to the proxy).
#pragma once

#include <atomic>
#include <cstdint>
#include <mutex>
#include <set>
#include <string>

#include <kvstore/abi/api.h>

#include "plugin/checked_instance.hpp"

namespace kvstore::plugin::checked_api {

// The open handles of one type that were given to the plugin. [any-thread]
template <typename T>
class HandleRegistry {
 public:
  T* add(T* object) {
    std::lock_guard lock(mutex_);
    objects_.insert(object);
    return object;
  }
  bool has(const void* object) const {
    std::lock_guard lock(mutex_);
    return objects_.count(static_cast<T*>(const_cast<void*>(object))) != 0;
  }
  // Returns false if the handle is not registered.
  bool remove(const void* object) {
    std::lock_guard lock(mutex_);
    return objects_.erase(static_cast<T*>(const_cast<void*>(object))) != 0;
  }
  size_t size() const {
    std::lock_guard lock(mutex_);
    return objects_.size();
  }

 private:
  mutable std::mutex mutex_;
  std::set<T*> objects_;
};

struct CheckedApi;

// A call whose completion the plugin waits for.
struct Pending {
  CheckedApi* api;
  void* user;
  kvs_done done = nullptr;
  kvs_read_done read_done = nullptr;
};
struct Reader {
  CheckedApi* api;
  kvs_reader* inner;
  Exclusive user;
};
struct Upload {
  CheckedApi* api;
  kvs_upload* inner;
};
struct Watch {
  CheckedApi* api;
  kvs_watch* inner = nullptr;
  kvs_watch_fn fn = nullptr;
  void* user = nullptr;
  std::atomic<uint64_t> credit{0};
  std::atomic<bool> ended{false};
  Exclusive in_fn;
  bool closed_inside = false;  // by its own callback
};
struct Blob {
  CheckedApi* api;
  kvs_blob* inner;
  Exclusive user;
};

struct CheckedApi : CheckedInstance<CheckedApi, kvs_api_api, kvs_api> {
  CheckedApi(const kvs_api_api* t, const Contract& c) : CheckedInstance(t, c) {}

  const kvs_engine* host_engine = nullptr;
  kvs_engine engine{};          // the proxy's table, given to the plugin
  std::atomic<int> pending{0};  // completions that the plugin waits for
  HandleRegistry<Reader> readers;
  HandleRegistry<Upload> uploads;
  HandleRegistry<Watch> watches;
  HandleRegistry<Blob> blobs;
};

// The pending calls of all front ends. A completion for any other call is duplicate or spurious.
HandleRegistry<Pending>& pending_calls();

// The call that this thread is submitting. It must not complete before the submission returns.
inline thread_local const Pending* t_submitting = nullptr;

// Returns the checking engine table for the plugin (checked_engine.cpp).
kvs_engine make_engine(CheckedApi* api);

}  // namespace kvstore::plugin::checked_api
