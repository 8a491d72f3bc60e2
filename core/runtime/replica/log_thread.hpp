// The log port of a replica: passes its writes to a LogWriter, and reads old entries.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "node/ports.hpp"
#include "runtime/replica/log_writer.hpp"
#include "runtime/thread_pool.hpp"

namespace kvstore::node::runtime {

// Lifecycle: start(), before anything else uses the store.  No call may follow stop().
class LogThread : public LogPort {
 public:
  struct Callbacks {
    std::function<void(uint64_t sequence)> persisted;
    std::function<void(raft::EntriesLoaded)> loaded;
    FatalFn fatal;
    FailedReadFn on_failed_read;
    StoredLog::Contain contain = nullptr;
  };

  // The pointers must outlive it.  If `shared` is null, it has its own writer.
  LogThread(plugin::LogStore* store, raft::NodeId replica, LogWriter* shared, ThreadPool* pool,
            Callbacks callbacks);
  ~LogThread() override { stop(); }

  Status start();
  void stop();

  void write(raft::LogWrite write) override { writer_->write(&log_, std::move(write)); }
  void load(const raft::LoadRequest& request) override {
    reader_.push([this, request] { read_entries(request); });
  }
  void compact(raft::LogId upto) override { writer_->compact(&log_, upto); }
  // Empties the log. Ordered with writes. `done` runs on the log thread.
  void reset(raft::LogId base, std::function<void()> done) {
    writer_->reset(&log_, base, std::move(done));
  }

 private:
  void read_entries(const raft::LoadRequest& request);

  plugin::LogStore* const store_;
  const Callbacks callbacks_;
  const std::unique_ptr<LogWriter> own_writer_;
  LogWriter* const writer_;
  LogWriter::Log log_;
  bool is_added_ = false;
  TaskQueue reader_;
};

}  // namespace kvstore::node::runtime
