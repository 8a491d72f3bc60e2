// The thread that writes the logs of one or more replicas, with group commit.
#pragma once

#include <functional>
#include <future>
#include <memory>
#include <variant>
#include <vector>

#include "runtime/fatal.hpp"
#include "runtime/stores/stored_log.hpp"
#include "runtime/worker.hpp"

namespace kvstore::node::runtime {

// The writes to a log that queue up during another write are combined into groups of a few MiB. A
// round writes one group for each log, so a long queue does not hold up the other logs.
//
// The calls for one log take effect in their order.  After an error, which goes to `fatal`, nothing
// does.  [any-thread]
class LogWriter {
 public:
  struct Log {
    raft::NodeId replica;
    StoredLog store;
    std::function<void(uint64_t sequence)> persisted;
  };

  // Without a journal, each group costs a sync.  `journal` must outlive the writer.
  LogWriter(Journal* journal, FatalFn fatal);

  // These two wait for the thread.  Until its first write, the caller may use the store directly.
  Status add(Log* log);
  void remove(Log* log);

  void write(Log* log, raft::LogWrite write) { worker_.push({log, std::move(write)}); }
  void compact(Log* log, raft::LogId upto);
  void reset(Log* log, raft::LogId base, std::function<void()> done);
  // See Journal::drop_absent().
  void drop_absent(std::function<bool(raft::NodeId)> is_deleted);
  // Runs a function on the thread, between two rounds.
  void post(std::function<Status()> step) {
    worker_.push({nullptr, Step{std::move(step), nullptr}});
  }

 private:
  struct Step {
    std::function<Status()> run;
    std::shared_ptr<std::promise<Status>> result;  // may be null
  };
  struct Job {
    Log* log = nullptr;
    std::variant<Step, raft::LogWrite> task;
  };
  struct Group {
    Log* log;
    uint64_t bytes;
    bool is_closed;  // later jobs of its log wait for the next round
  };

  Status await(Log* log, std::function<Status()> run);
  void run(std::vector<Job>* jobs);
  void run_round();
  bool take(Job* job);
  Status write_groups();
  void note(const Status& status);

  Journal* const journal_;
  const FatalFn fatal_;
  // [log-thread]
  std::vector<Job> backlog_;
  std::vector<Group> groups_;           // of this round
  std::vector<Journal::Write> writes_;  // one for each group
  Status failure_;

  Worker<Job> worker_;
};

}  // namespace kvstore::node::runtime
