// Runs the verbs `mirror.*` on the node that received them.
//
// A query waits for a read barrier, and then reads a view.  A step becomes a command.  Their
// documents have megabytes, so they are handled in a TaskQueue of their own.
// Concurrency: [any-thread].
#pragma once

#include <functional>
#include <memory>

#include "runtime/auth/gate.hpp"
#include "runtime/fatal.hpp"

namespace kvstore::node::runtime {

class MirrorVerbs {
 public:
  // See kv::MirrorNode.
  MirrorVerbs(Gate* gate, kv::Store* state, FailedReadFn on_failed_read, bool has_open_raft_port,
              uint64_t quota_bytes);
  // Later verbs fail with CANCELLED.
  void stop() { worker_.stop(); }

  // Completes the control later.  The gate has admitted it with `verdict`.
  void run(ControlPtr control, const Verdict& verdict);

 private:
  struct Job;
  using JobPtr = std::shared_ptr<Job>;
  // Returns the JSON of a response.
  using Query = std::function<Result<std::string>(kv::View&)>;

  // An error of `work` fails the job.
  void post(const JobPtr& job, std::function<Status()> work);
  Status dispatch(const JobPtr& job);
  template <typename Request>
  Status start(const JobPtr& job);
  Status start_status(const JobPtr& job);
  void read(const JobPtr& job, Query query);
  Status serve(const JobPtr& job, const Query& query);
  void propose(const JobPtr& job, size_t next);

  Gate* const gate_;
  kv::Store* const state_;
  const FailedReadFn on_failed_read_;
  const bool has_open_raft_port_;
  const uint64_t quota_bytes_;
  TaskQueue worker_{gate_->parts().pool};
};

}  // namespace kvstore::node::runtime
