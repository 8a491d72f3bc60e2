// The only writer of the log, with group commit, and the thread that reads old entries.
#pragma once

#include <functional>
#include <variant>
#include <vector>

#include "node/ports.hpp"
#include "plugin/log_store.hpp"
#include "runtime/fatal.hpp"
#include "runtime/worker.hpp"

namespace kvstore::node::runtime {

// Writes that queue up during another write are combined into groups of a few MiB. Each group costs
// one plugin call and one fsync.
class LogThread : public LogPort {
 public:
  struct Callbacks {
    std::function<void(uint64_t sequence)> persisted;
    std::function<void(raft::EntriesLoaded)> loaded;
    FatalFn fatal;
  };

  // `store` must outlive the thread.
  LogThread(plugin::LogStore* store, Callbacks callbacks)
      : store_(store), callbacks_(std::move(callbacks)) {}
  ~LogThread() override { stop(); }

  void start();
  void stop();

  void write(raft::LogWrite write) override;
  void load(const raft::LoadRequest& request) override;
  void compact(raft::LogId upto) override;
  // Empties the log. Ordered with writes. `done` runs on the log thread.
  void reset(raft::LogId base, std::function<void()> done);

 private:
  struct Reset {
    raft::LogId base;
    std::function<void()> done;
  };
  struct Compact {
    raft::LogId upto;
  };
  using Task = std::variant<raft::LogWrite, Compact, Reset>;

  void run(std::vector<Task>* tasks);
  Status write_group(const std::vector<raft::LogWrite*>& group);
  Status flush_group(std::vector<raft::LogWrite*>* group);
  void read_entries(const raft::LoadRequest& request);

  plugin::LogStore* store_;
  Callbacks callbacks_;
  Worker<Task> writer_;
  Worker<raft::LoadRequest> reader_;
  std::vector<kvs_entry> entries_;  // [log-thread] scratch
  bool failed_ = false;             // [log-thread]
};

// The result borrows the data of `e`.
kvs_entry entry_to_abi(const raft::Entry& e);
// Converts an entry read from the log. CORRUPT on a checksum mismatch.
Result<raft::Entry> entry_from_abi(const kvs_entry& e);

}  // namespace kvstore::node::runtime
