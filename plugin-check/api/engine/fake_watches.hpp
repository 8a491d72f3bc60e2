// The watches of the scripted engine. A test delivers their events and inspects their options.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include <kvstore/abi/api.h>

namespace kvstore::check {

struct FakeChange {
  uint64_t revision = 0;
  std::string key;
  std::optional<std::string> value;  // none: a delete
  std::optional<std::string> prev;
  bool more = false;
};

// The options with which the plugin opened a watch.
struct WatchAsked {
  uint32_t flags = 0, kind = 0;
  std::string key, end;
  uint64_t from_revision = 0;
  std::string remote_address;
};

// Watches are numbered from 0 in the order of opening.  Concurrency: [any-thread].
class FakeWatches {
 public:
  // The next watch_open fails.
  void refuse_next(kvs_status status, std::string message);
  size_t opened() const;
  size_t open() const;
  bool is_open(size_t watch) const;
  WatchAsked asked(size_t watch) const;
  uint64_t credit(size_t watch) const;
  // Delivers on the caller's thread. Returns false if the watch has no credit or is closed.
  bool deliver(size_t watch, std::vector<FakeChange> changes, uint64_t revision);
  bool progress(size_t watch, uint64_t revision);
  void end(size_t watch, kvs_status status, uint64_t revision);
  void cancel_all();

  // ---- called through the function table
  kvs_status watch_open(const kvs_call& call, const kvs_watch_options& options, kvs_watch_fn fn,
                        void* user, kvs_watch** out, kvs_error* err);
  static void watch_credit(kvs_watch* watch, uint32_t batches) noexcept;
  // Does nothing: a test reports progress itself, with progress().
  static void watch_progress(kvs_watch*) noexcept {}
  static void watch_close(kvs_watch* watch) noexcept;

 private:
  struct State;  // the object behind a kvs_watch
  using Watch = std::shared_ptr<State>;
  Watch find(size_t watch) const;
  bool call(const Watch& watch, bool costs_credit, const std::function<void()>& fn);

  mutable std::mutex mutex_;
  std::condition_variable called_;
  std::vector<Watch> watches_;
  kvs_status refusal_ = KVS_OK;
  std::string refusal_message_;
};

}  // namespace kvstore::check
