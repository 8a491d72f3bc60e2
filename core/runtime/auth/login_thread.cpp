#include "runtime/auth/login_thread.hpp"

#include <utility>

#include <pthread.h>
#include <sys/resource.h>
#include <unistd.h>

namespace kvstore::node::runtime {
namespace {

// The thread gets a third of the share of other threads, so logins still work on a busy machine.
constexpr int kLoginNiceness = 5;

}  // namespace

LoginThread::LoginThread(std::function<uint64_t()> now_ms)
    : now_ms_(std::move(now_ms)), thread_([this] { run(); }) {}

void LoginThread::push(const std::string& source, uint64_t deadline_ms, Job job) {
  std::unique_lock lock(mutex_);
  if (stopped_) {
    lock.unlock();
    return job(false);
  }
  sources_[source].push_back({deadline_ms, std::move(job)});
  wake_.notify_one();
}

void LoginThread::cancel() {
  std::lock_guard lock(mutex_);
  cancelled_ = true;
}

void LoginThread::stop() {
  {
    std::lock_guard lock(mutex_);
    cancelled_ = stopped_ = true;
  }
  wake_.notify_one();
  if (thread_.joinable()) thread_.join();
}

void LoginThread::run() {
  pthread_setname_np(pthread_self(), "kvs-login");
  const auto id = static_cast<id_t>(gettid());
  setpriority(PRIO_PROCESS, id, getpriority(PRIO_PROCESS, id) + kLoginNiceness);
  while (true) {
    std::unique_lock lock(mutex_);
    wake_.wait(lock, [this] { return stopped_ || !sources_.empty(); });
    if (sources_.empty()) return;
    const std::vector<Job> late = take_late();
    const Job next = take_next();
    lock.unlock();
    for (const Job& job : late) job(false);
    if (next) next(true);
  }
}

std::vector<LoginThread::Job> LoginThread::take_late() {
  const uint64_t now_ms = now_ms_();
  const auto is_late = [&](const Waiting& w) { return cancelled_ || w.deadline_ms <= now_ms; };
  std::vector<Job> late;
  for (auto& [source, queue] : sources_) {
    for (Waiting& waiting : queue) {
      if (is_late(waiting)) late.push_back(std::move(waiting.job));
    }
    std::erase_if(queue, is_late);
  }
  std::erase_if(sources_, [](const auto& source) { return source.second.empty(); });
  return late;
}

LoginThread::Job LoginThread::take_next() {
  if (sources_.empty()) return nullptr;
  auto source = sources_.upper_bound(last_source_);
  if (source == sources_.end()) source = sources_.begin();
  last_source_ = source->first;
  Job job = std::move(source->second.front().job);
  source->second.pop_front();
  if (source->second.empty()) sources_.erase(source);
  return job;
}

}  // namespace kvstore::node::runtime
