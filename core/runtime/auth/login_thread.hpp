// The thread `kvs-login`, which computes password hashes at a low priority.
//
// Sources take turns, so a source with many jobs delays another by only one job.  The callers limit
// the number of jobs.
// Concurrency: [any-thread].
#pragma once

#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

namespace kvstore::node::runtime {

class LoginThread {
 public:
  // Runs exactly once.  If `in_time` is false, the job must fail without computing a hash.
  using Job = std::function<void(bool in_time)>;

  explicit LoginThread(std::function<uint64_t()> now_ms);
  ~LoginThread() { stop(); }

  // After stop(), runs the job as late on the calling thread.
  void push(const std::string& source, uint64_t deadline_ms, Job job);
  // Treats all waiting and future jobs as late.
  void cancel();
  void stop();

 private:
  struct Waiting {
    uint64_t deadline_ms;
    Job job;
  };

  void run();
  std::vector<Job> take_late();
  Job take_next();

  const std::function<uint64_t()> now_ms_;
  std::mutex mutex_;
  std::condition_variable wake_;
  std::map<std::string, std::deque<Waiting>> sources_;  // no queue is empty
  std::string last_source_;
  bool cancelled_ = false;
  bool stopped_ = false;
  std::thread thread_;
};

}  // namespace kvstore::node::runtime
