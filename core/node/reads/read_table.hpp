// Reads in progress. A read waits in turn for a read index request to be sent, for the response,
// for the state to reach that index, and for its min_revision.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "node/requests.hpp"
#include "raft/output.hpp"

namespace kvstore::node {

class ReadTable {
 public:
  explicit ReadTable(uint64_t revision_waiters_max = UINT64_MAX)
      : revision_waiters_max_(revision_waiters_max) {}
  ~ReadTable();

  // A kStale read waits only for its min_revision.
  void add(ReadPtr read, uint64_t revision);
  // Adds a read whose read index is already known.
  void add_confirmed(ReadPtr read, raft::Index index, raft::Term term);

  bool has_unasked() const { return !unasked_.empty() || ask_again_; }
  // Batches all new reads into one read index request. Tokens must increase.
  void ask(uint64_t token, uint64_t now_ms);

  // Handles a read index response. It is valid for every read that arrived before the request,
  // including those of older requests. If leadership changed, the reads are retried.
  void on_result(const raft::ReadResult& result, raft::Term term);
  // Completes the reads that were waiting for this index or revision.
  void on_applied(raft::Index applied, raft::Term term, uint64_t revision);

  // Fails reads that are past their deadline. Repeats requests older than `retry_ms`, because the
  // response may be lost; a late response is still accepted. `no_leader` explains why there is no
  // leader, and is empty if there is one.
  void tick(uint64_t now_ms, uint64_t retry_ms, const std::string& no_leader);
  void fail_all(Code code, const char* message);

 private:
  // Completes the read, or queues it until its min_revision is reached.
  bool may_wait_for_revision(uint64_t user) const;
  void settle(ReadPtr read, raft::LogId at);

  struct Asked {
    uint64_t at_ms = 0;
    std::vector<ReadPtr> reads;
  };

  const uint64_t revision_waiters_max_;
  std::vector<ReadPtr> unasked_;
  bool ask_again_ = false;
  std::map<uint64_t, Asked> asked_;                // by token
  std::multimap<raft::Index, ReadPtr> confirmed_;  // by read index
  std::multimap<uint64_t, ReadPtr> by_revision_;   // by min_revision
  raft::Index applied_;
  uint64_t revision_ = 0;
};

}  // namespace kvstore::node
