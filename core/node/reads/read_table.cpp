#include "node/reads/read_table.hpp"

#include <algorithm>
#include <utility>

namespace kvstore::node {
namespace {

void finish(ReadPtr read, raft::LogId at) {
  ReadOutcome outcome;
  outcome.at = at;
  read->done(std::move(outcome));
}

// Fails the reads in a map or vector that are past their deadline.
template <typename Container, typename Get>
void expire(Container* reads, uint64_t now_ms, Get get, Code code, const std::string& message,
            Reason reason = Reason::kNone) {
  for (auto it = reads->begin(); it != reads->end();) {
    ReadPtr& read = get(*it);
    if (read->deadline_ms > now_ms) {
      ++it;
      continue;
    }
    ReadPtr expired = std::move(read);
    it = reads->erase(it);
    expired->fail(code, message, reason);
  }
}

constexpr auto kSelf = [](ReadPtr& r) -> ReadPtr& { return r; };
constexpr auto kSecond = [](auto& pair) -> ReadPtr& { return pair.second; };
constexpr const char* kNotConfirmed = "the leader did not confirm the read in time";
constexpr const char* kBehind = "this node did not catch up in time";

}  // namespace

ReadTable::~ReadTable() {
  fail_all(Code::kCancelled, "the node is stopping");
}

void ReadTable::add(ReadPtr read, uint64_t revision) {
  revision_ = revision;
  if (read->consistency == Consistency::kStale) {
    settle(std::move(read), {raft::Term{}, applied_});
  } else {
    unasked_.push_back(std::move(read));
  }
}

void ReadTable::add_confirmed(ReadPtr read, raft::Index index, raft::Term term) {
  if (index <= applied_) {
    settle(std::move(read), {term, index});
  } else {
    confirmed_.emplace(index, std::move(read));
  }
}

// Within the last eighth of the limit, a user who holds as many slots as are free gets no more.
bool ReadTable::may_wait_for_revision(uint64_t user) const {
  if (by_revision_.size() >= revision_waiters_max_) return false;
  const uint64_t free = revision_waiters_max_ - by_revision_.size();
  if (user == 0 || free > revision_waiters_max_ / 8) return true;
  const auto is_own = [user](const auto& entry) { return entry.second->limited_user == user; };
  return static_cast<uint64_t>(std::ranges::count_if(by_revision_, is_own)) < free;
}

void ReadTable::settle(ReadPtr read, raft::LogId at) {
  if (read->min_revision <= revision_) {
    finish(std::move(read), at);
  } else if (may_wait_for_revision(read->limited_user) || read->min_revision == 1) {
    // All early reads of a new cluster wait briefly for revision 1, so the limit excludes them.
    by_revision_.emplace(read->min_revision, std::move(read));
  } else {
    read->fail(Code::kBusy, "too many reads are waiting for a future revision");
  }
}

void ReadTable::ask(uint64_t token, uint64_t now_ms) {
  asked_.emplace(token, Asked{now_ms, std::exchange(unasked_, {})});
  ask_again_ = false;
}

void ReadTable::on_result(const raft::ReadResult& result, raft::Term term) {
  if (result.code != Code::kOk) {
    auto pending = asked_.extract(result.token);
    if (pending.empty()) return;
    for (ReadPtr& read : pending.mapped().reads) unasked_.push_back(std::move(read));
    return;
  }
  while (!asked_.empty() && asked_.begin()->first <= result.token) {
    auto pending = asked_.extract(asked_.begin());
    for (ReadPtr& read : pending.mapped().reads) add_confirmed(std::move(read), result.index, term);
  }
}

void ReadTable::on_applied(raft::Index applied, raft::Term term, uint64_t revision) {
  applied_ = applied;
  revision_ = revision;
  while (!confirmed_.empty() && confirmed_.begin()->first <= applied) {
    auto node = confirmed_.extract(confirmed_.begin());
    settle(std::move(node.mapped()), {term, node.key()});
  }
  while (!by_revision_.empty() && by_revision_.begin()->first <= revision) {
    auto node = by_revision_.extract(by_revision_.begin());
    finish(std::move(node.mapped()), {term, applied});
  }
}

void ReadTable::tick(uint64_t now_ms, uint64_t retry_ms, const std::string& no_leader) {
  std::erase_if(asked_, [](const auto& pending) { return pending.second.reads.empty(); });
  for (auto& [token, pending] : asked_) {
    if (pending.at_ms + retry_ms > now_ms) continue;
    pending.at_ms = now_ms;
    ask_again_ = true;
  }
  expire(&unasked_, now_ms, kSelf, Code::kUnreachable,
         no_leader.empty() ? kNotConfirmed : no_leader);
  for (auto& [token, asked] : asked_) {
    expire(&asked.reads, now_ms, kSelf, Code::kUnreachable, kNotConfirmed);
  }
  expire(&confirmed_, now_ms, kSecond, Code::kTimeout, kBehind);
  expire(&by_revision_, now_ms, kSecond, Code::kTimeout,
         "this node is at revision " + std::to_string(revision_) +
             " and did not reach the min_revision of the read in time",
         Reason::kRevisionNotReached);
}

void ReadTable::fail_all(Code code, const char* message) {
  std::vector<ReadPtr> all = std::exchange(unasked_, {});
  for (auto& [token, asked] : std::exchange(asked_, {})) {
    for (ReadPtr& read : asked.reads) all.push_back(std::move(read));
  }
  for (auto& [index, read] : std::exchange(confirmed_, {})) all.push_back(std::move(read));
  for (auto& [revision, read] : std::exchange(by_revision_, {})) all.push_back(std::move(read));
  for (ReadPtr& read : all) read->fail(code, message);
}

}  // namespace kvstore::node
