// C++ wrapper around kvs_engine. Runs closures on completion and turns failures into responses.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include <kvstore/abi/api.h>
#include <kvstore/sdk/host.hpp>
#include <kvstore/sdk/slice.hpp>

#include "exchange.hpp"
#include "text/key_range.hpp"

namespace kvstore::http {

class Engine;

// An open reader, closed by the destructor. Its methods may block on disk I/O, so call them only on
// the exchange's thread. They throw ApiError on failure.
class Reader {
 public:
  Reader() = default;
  Reader(std::shared_ptr<Engine> engine, kvs_reader* reader, uint64_t term)
      : engine_(std::move(engine)), reader_(reader), term_(term) {}
  Reader(Reader&& other) noexcept { *this = std::move(other); }
  Reader& operator=(Reader&& other) noexcept;
  ~Reader() { close(); }

  // Returns the revision at which this reader reads.
  uint64_t revision() const;
  uint64_t term() const { return term_; }  // 0: not known

  // Calls sink(const kvs_item&) if the key exists. Returns false if it does not.
  template <typename Sink>
  bool get(std::string_view key, Sink&& sink) const;
  // Calls sink(const kvs_item&) -> bool for each item in `rest` until the sink returns false.
  // Shrinks `rest` to the keys not yet examined, even if it throws. Returns true if there may be
  // more items. One call examines a bounded number of keys, so it may return true without
  // delivering any.
  template <typename Sink>
  bool scan(KeyRange* rest, bool keys_only, uint64_t limit, uint64_t bytes_max, Sink&& sink) const;
  // Throws unless the user may read the whole range.
  void check_readable(const kvs_range& range) const;
  // Appends bytes [offset, offset + bytes) of the value, or fewer if the value ends earlier.
  void value_read(std::string_view key, uint64_t offset, uint64_t bytes, std::string* out) const;

 private:
  void close() noexcept;

  std::shared_ptr<Engine> engine_;
  kvs_reader* reader_ = nullptr;
  uint64_t term_ = 0;
};

// An upload of a large value, closed by the destructor.
class Upload {
 public:
  Upload() = default;
  Upload(std::shared_ptr<Engine> engine, kvs_upload* upload)
      : engine_(std::move(engine)), upload_(upload) {}
  Upload(Upload&& other) noexcept { *this = std::move(other); }
  Upload& operator=(Upload&& other) noexcept;
  ~Upload();
  kvs_upload* raw() const { return upload_; }

 private:
  std::shared_ptr<Engine> engine_;
  kvs_upload* upload_ = nullptr;
};

// A download of the node's state, closed by the destructor. read() may block on disk I/O.
class Snapshot {
 public:
  Snapshot() = default;
  Snapshot(std::shared_ptr<Engine> engine, kvs_blob* blob)
      : engine_(std::move(engine)), blob_(blob) {}
  Snapshot(Snapshot&& other) noexcept { *this = std::move(other); }
  Snapshot& operator=(Snapshot&& other) noexcept;
  ~Snapshot();

  // Appends up to `bytes_max` bytes. Returns false at the end of the file. Throws ApiError if the
  // file cannot be completed.
  bool read(uint64_t bytes_max, std::string* out) const;

 private:
  std::shared_ptr<Engine> engine_;
  kvs_blob* blob_ = nullptr;
};

// Runs `fn`. If it throws, sends the exception as the error response of `exchange`.
template <typename Fn>
void guarded(const sdk::Host& host, Exchange& exchange, Fn&& fn) noexcept;

// Starts engine calls for handlers.
//
// If the engine rejects a call or completes it with an error, a method that takes an exchange
// responds with that error. The closure runs only on success. It runs on a host thread, except that
// the closure of read_open() runs on the exchange's thread.
//
// Pending completions share ownership of the Engine, so a late completion is safe.
//
// Concurrency: [any-thread], except for shut().
class Engine : public std::enable_shared_from_this<Engine> {
 public:
  Engine(const kvs_engine* table, const sdk::Host& host) : table_(table), host_(host) {}

  // Submits a transaction, then calls fn(const kvs_result&). The result is borrowed.
  template <typename Fn>
  void txn(const ExchangePtr& exchange, const kvs_call& call, const kvs_txn& txn, Fn fn);
  // Like txn(), but `fn` receives every outcome. If the engine rejects the call, `fn` runs inline.
  template <typename Fn>
  void txn_any(const ExchangePtr& exchange, const kvs_call& call, const kvs_txn& txn, Fn fn);
  template <typename Fn>
  void control(const ExchangePtr& exchange, const kvs_call& call, const char* verb,
               std::string_view json, Fn fn);
  // Like control(), but `fn` also receives failed completions.
  template <typename Fn>
  void control_any(const ExchangePtr& exchange, const kvs_call& call, const char* verb,
                   std::string_view json, Fn fn);
  // Like control(), for a request of the plugin itself.
  template <typename Fn>
  void control_own(const ExchangePtr& exchange, const char* verb, std::string_view json, Fn fn);
  template <typename Fn>
  void upload_write(const ExchangePtr& exchange, const Upload& upload, std::string_view chunk,
                    Fn fn);
  // Opens a reader, then calls fn(Reader) on the exchange's thread.
  template <typename Fn>
  void read_open(const ExchangePtr& exchange, const kvs_call& call, const kvs_read_options& options,
                 Fn fn) {
    read_open(exchange, call, options, std::move(fn), {});
  }
  // As above, but passes a failed completion to `on_error`, on the exchange's thread, instead of
  // responding. Still throws if the engine rejects the call.
  template <typename Fn>
  void read_open(const ExchangePtr& exchange, const kvs_call& call, const kvs_read_options& options,
                 Fn fn, UniqueFunction<void(const ApiError&)> on_error);
  // Blocks until the reader is open. Call it only on an exchange's thread. Throws ApiError.
  Reader read_open_and_wait(const kvs_call& call, const kvs_read_options& options);
  // Throws ApiError.
  Upload upload_open(const kvs_call& call, uint64_t total_bytes);
  // Throws ApiError.
  Snapshot snapshot_open(const kvs_call& call);
  // Throws ApiError.
  std::string metrics(const kvs_call& call) const;
  // Like metrics(), for the plugin itself.
  std::string own_metrics() const;

  // Called by an event loop at the end of each round. After the first call, the engine defers this
  // thread's calls until the next end_calls(), so that a whole round wakes the engine only once.
  void end_calls() const;

  // Ends all use of the host's engine. The host should have drained all completions by now. Waits
  // briefly for any that are still pending, and returns false if they do not arrive.
  bool shut();
  bool is_shut_down() const { return shut_.load(std::memory_order_acquire); }

  const kvs_engine* table() const { return table_; }
  const sdk::Host& host() const { return host_; }

 private:
  template <typename Fn, bool kAnyStatus>
  struct Completion;
  template <typename Fn>
  struct ReadCompletion;
  // Returns `call`, with KVS_CALL_MORE set if this thread uses end_calls().
  static kvs_call mark(kvs_call call);
  void begin() { outstanding_.fetch_add(1, std::memory_order_relaxed); }
  void finish();

  const kvs_engine* table_;
  const sdk::Host host_;
  std::atomic<uint64_t> outstanding_{0};
  std::atomic<bool> draining_{false};
  std::atomic<bool> shut_{false};
  std::mutex mutex_;
  std::condition_variable idle_;
};

}  // namespace kvstore::http

#include "engine_impl.hpp"  // IWYU pragma: export
