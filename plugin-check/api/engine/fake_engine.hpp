// The engine behind an API plugin under test.  Transactions and reads run on the real state
// machine. A test can replace or delay the responses, and see how the plugin used the engine.
// Results and items are overwritten as soon as the plugin's callback returns.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include <kvstore/abi/api.h>

#include "api/engine/fake_watches.hpp"

namespace kvstore::check {

class MemoryMachine;

// A scripted response that replaces the store's response to one call.
struct Scripted {
  bool by_store = false;        // use the store's response; a placeholder in the script
  kvs_status at_once = KVS_OK;  // if not OK, the call fails synchronously
  kvs_status status = KVS_OK;
  uint32_t committed = KVS_COMMITTED_NO;
  std::string message;
  std::string json;
  std::string leader_name, leader_api_address;
  uint32_t replayed = 0;       // if not 0, the store's response with this `replayed` value
  bool without_items = false;  // omit the items from that response
  bool at_any_time = false;    // complete even while completions are held
  bool lost = false;           // apply the transaction, but return this response
};

// A call of txn or read_open.
struct DataCall {
  bool writes = false;  // a transaction with a PUT or a DELETE
  uint32_t consistency = KVS_READ_LINEARIZABLE;
  std::string request_id, principal, remote_address;
};

// Concurrency: [any-thread].
class FakeEngine {
 public:
  FakeEngine();
  ~FakeEngine();
  const kvs_engine* table() const { return &table_; }

  // Queues a response for the next call of txn, read_open or control.
  void script(Scripted answer);
  // Sets a function that sees each DataCall for which no response is queued, and may return one.
  // It runs on the plugin's thread.
  using Interceptor = std::function<std::optional<Scripted>(const DataCall&)>;
  void intercept(Interceptor interceptor);
  // From now on, request ids reach the state machine, so that each takes effect once.
  void remember_requests() { remembers_ = true; }
  // Returns the remembered requests by id.
  std::map<std::string, std::string> remembered_requests() const;
  // hold() delays completions until release(). drain() acts like a stopping host: it fails pending
  // calls (reads and control calls with CANCELLED, transactions with INDETERMINATE) and rejects new
  // ones.
  void hold();
  void release();
  void drain();
  size_t held() const;
  // The number of calls with KVS_CALL_MORE that wait for calls_end().
  size_t deferred() const;

  // Expires each reader after this many scans or value chunks; 0 means never.
  void set_reads_per_reader(uint64_t reads) { reads_per_reader_ = reads; }
  uint64_t readers_opened() const { return readers_opened_; }
  // Treats keys with this first byte as newer than the read revision. A scan stops after each.
  void set_younger(char first) { younger_ = first; }
  // Makes scans return no items and never finish.
  void set_endless(bool endless) { endless_ = endless; }
  // Makes all readers, or only those of stale reads, open synchronously.
  void set_readers_ready(bool ready) { readers_ready_ = ready; }
  void set_stale_readers_ready(bool ready) { stale_readers_ready_ = ready; }
  void set_control(const std::string& verb, Scripted answer);
  // Sets the content of the "snapshot" blob, its maximum chunk size and its final status.
  void set_snapshot(std::string bytes, uint64_t piece, kvs_status end = KVS_E_END) {
    std::lock_guard lock(mutex_);
    snapshot_ = std::move(bytes);
    snapshot_piece_ = piece;
    snapshot_end_ = end;
  }
  // Makes read_revision() fail with `status`. KVS_OK restores it.
  void refuse_views(kvs_status status) { view_refusal_ = status; }
  // The next get() or scan() fails.
  void refuse_read(kvs_status status) { read_refusal_ = status; }
  // The next blob_open fails.
  void refuse_snapshot(kvs_status status) { snapshot_refusal_ = status; }
  uint64_t open_blobs() const { return open_blobs_; }

  // Returns the new revision.
  uint64_t put(const std::string& key, std::string value);
  void grant_lease(uint64_t id);
  bool has(const std::string& key) const;
  std::string value_of(const std::string& key) const;

  struct ControlCall {
    std::string verb, json;
  };
  std::vector<ControlCall> control_calls() const;
  uint64_t txn_calls() const { return txn_calls_; }
  // The number of transaction, read and upload calls.
  uint64_t data_calls() const { return txn_calls_ + read_calls_ + upload_calls_; }
  kvs_call last_call() const;
  // The request id of the last transaction.
  std::string last_request_id() const {
    std::lock_guard lock(mutex_);
    return last_request_id_;
  }
  // The revision that the last read requested.
  uint64_t last_revision() const {
    std::lock_guard lock(mutex_);
    return last_revision_;
  }
  uint64_t last_upload_total() const { return last_upload_total_; }

  FakeWatches watches;
  uint64_t open_readers() const { return open_readers_; }
  uint64_t open_uploads() const { return open_uploads_; }
  uint64_t upload_bytes() const { return upload_bytes_; }
  // The name of a function that may block and was called inside a completion, or null.
  const char* blocking_call() const { return blocking_call_; }
  // From now on every call is a violation.
  void forbid_calls() { forbidden_ = true; }
  // Describes the plugin's contract violations. Empty if there were none.
  std::string violations() const;

 private:
  friend struct FakeTable;
  struct Waiting {
    std::function<void()> complete;
    std::function<void()> cancel;
    bool at_any_time = false;
    bool more = false;  // deferred until calls_end()
  };

  kvs_engine make_table();
  void called();
  void may_block(const char* function);
  void violation(const std::string& what);
  bool take_script(Scripted* answer);
  bool ask(const DataCall& call, Scripted* answer);
  kvs_status later(Waiting waiting, const kvs_call* call, kvs_error* err);
  void run();

  const kvs_engine table_;
  const std::unique_ptr<MemoryMachine> machine_;
  mutable std::mutex mutex_;
  std::condition_variable wake_;
  std::deque<Waiting> queue_;
  bool held_ = false;
  bool completing_ = false;
  bool stop_ = false;
  Interceptor interceptor_;
  std::deque<Scripted> scripts_;
  std::map<std::string, Scripted> controls_;
  std::vector<ControlCall> control_calls_;
  kvs_call last_call_{};
  std::string last_request_id_;
  uint64_t last_revision_ = 0;
  std::string violations_;
  std::map<std::string, std::string> requests_;
  std::atomic<bool> remembers_{false}, endless_{false};
  std::atomic<char> younger_{'\0'};
  std::atomic<bool> readers_ready_{false}, stale_readers_ready_{false}, forbidden_{false},
      drained_{false};
  std::atomic<uint64_t> txn_calls_{0}, read_calls_{0}, upload_calls_{0};
  std::atomic<uint64_t> reads_per_reader_{0}, readers_opened_{0};
  std::atomic<uint64_t> open_readers_{0}, open_uploads_{0}, upload_bytes_{0};
  std::atomic<uint64_t> last_upload_total_{0}, last_upload_id_{0};
  std::string snapshot_;
  uint64_t snapshot_piece_ = 1;
  kvs_status snapshot_end_ = KVS_E_END;
  std::atomic<kvs_status> snapshot_refusal_{KVS_OK};
  std::atomic<kvs_status> view_refusal_{KVS_OK}, read_refusal_{KVS_OK};
  std::atomic<const char*> blocking_call_{nullptr};
  std::atomic<uint64_t> open_blobs_{0};
  std::thread thread_;
};

}  // namespace kvstore::check
