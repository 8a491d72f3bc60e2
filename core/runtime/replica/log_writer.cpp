#include "runtime/replica/log_writer.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace kvstore::node::runtime {
namespace {

// Size limit for one plugin call; a single write may exceed it. The limit lets a slow disk with a
// large backlog report progress, so that it is not mistaken for a stalled disk.
constexpr uint64_t kLogWriteBytesMax = 4 << 20;

}  // namespace

LogWriter::LogWriter(Journal* journal, FatalFn fatal)
    : journal_(journal), fatal_(std::move(fatal)) {
  worker_.start(journal != nullptr ? "kvs-journal" : "kvs-log",
                [this](std::vector<Job>* jobs) { run(jobs); });
}

Status LogWriter::add(Log* log) {
  if (journal_ == nullptr) return Status();
  return await(log, [this, log] {
    const Status fits = journal_->check(log->replica, log->store);
    return fits.ok() ? journal_->attach(log->replica, &log->store) : fits;
  });
}

void LogWriter::remove(Log* log) {
  (void)await(log, [this, log] { return journal_ ? journal_->detach(log->replica) : Status(); });
}

void LogWriter::compact(Log* log, raft::LogId upto) {
  worker_.push({log, Step{[log, upto] { return log->store.compact(upto); }, nullptr}});
}

void LogWriter::reset(Log* log, raft::LogId base, std::function<void()> done) {
  const auto run = [this, log, base, done = std::move(done)] {
    Status status = journal_ ? journal_->settle(log->replica) : Status();
    if (status.ok()) status = log->store.reset(base);
    if (status.ok() && !log->store.is_abandoned()) done();
    return status;
  };
  worker_.push({log, Step{run, nullptr}});
}

void LogWriter::drop_absent(std::function<bool(raft::NodeId)> is_deleted) {
  const auto run = [this, is_deleted = std::move(is_deleted)] {
    journal_->drop_absent(is_deleted);
    return Status();
  };
  post(run);
}

Status LogWriter::await(Log* log, std::function<Status()> run) {
  const auto result = std::make_shared<std::promise<Status>>();
  std::future<Status> status = result->get_future();
  worker_.push({log, Step{std::move(run), result}});
  return status.get();
}

// ---- The thread

void LogWriter::run(std::vector<Job>* jobs) {
  std::ranges::move(*jobs, std::back_inserter(backlog_));
  // An empty job brings the thread back, together with the jobs that have arrived meanwhile.
  do run_round();
  while (!backlog_.empty() && !worker_.push({nullptr, Step{}}));
}

void LogWriter::run_round() {
  std::vector<Job> later;
  for (Job& job : backlog_) {
    if (!take(&job)) later.push_back(std::move(job));
  }
  backlog_.clear();
  std::ranges::move(later, std::back_inserter(backlog_));
  if (failure_.ok() && !groups_.empty()) note(write_groups());
  groups_.clear();
  writes_.clear();
}

// Runs a step, or adds a write to the group of its log.  Returns false if the job must wait.
bool LogWriter::take(Job* job) {
  auto* const write = std::get_if<raft::LogWrite>(&job->task);
  const auto group = std::ranges::find(groups_, job->log, &Group::log);
  if (group == groups_.end() && write == nullptr) {
    const Step& step = std::get<Step>(job->task);
    if (failure_.ok() && step.run) note(step.run());
    if (step.result) step.result->set_value(failure_);
    return true;
  }
  if (group == groups_.end()) {
    groups_.push_back({job->log, raft::data_bytes(*write), false});
    writes_.push_back({job->log->replica, std::move(*write)});
    return true;
  }
  if (group->is_closed || write == nullptr || write->truncate_from ||
      group->bytes >= kLogWriteBytesMax) {
    group->is_closed = true;
    return false;
  }
  group->bytes += raft::data_bytes(*write);
  raft::LogWrite& sum = writes_[static_cast<size_t>(group - groups_.begin())].write;
  sum.sequence = write->sequence;
  sum.must_sync = sum.must_sync || write->must_sync;
  if (write->hard_state) sum.hard_state = write->hard_state;
  std::ranges::move(write->entries, std::back_inserter(sum.entries));
  return true;
}

Status LogWriter::write_groups() {
  const auto log_of = [this](const Journal::Write& one) {
    return groups_[static_cast<size_t>(&one - writes_.data())].log;
  };
  const auto report = [&](const Journal::Write& one) {
    if (!log_of(one)->store.is_abandoned()) log_of(one)->persisted(one.write.sequence);
  };
  if (journal_ != nullptr) return journal_->write(writes_, report);
  for (const Journal::Write& one : writes_) {
    // Raft does not need a durable commit index. But a node that restarts without a quorum applies
    // its log only that far, and a log may keep an unsynced write in memory until the next one.
    const bool syncs = one.write.must_sync || one.write.hard_state;
    if (Status s = log_of(one)->store.write(one.write, syncs); !s.ok()) return s;
    report(one);
  }
  return Status();
}

void LogWriter::note(const Status& status) {
  failure_ = status;
  if (!status.ok()) fatal_(status);
}

}  // namespace kvstore::node::runtime
