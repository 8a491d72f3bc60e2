// A disk for tests of the raft core: a log and a hard state as plugins keep them, with writes that
// take time, and a page cache.  A write is queued, then in the page cache, then durable.
#pragma once

#include <cstdint>
#include <deque>
#include <vector>

#include "raft/raft_node.hpp"

namespace kvstore::raft::testing {

// The durable content.  Checks the ABI's preconditions for writes (contiguity, truncation above the
// base).
struct DurableLog {
  HardState hard_state;
  LogId base;
  std::vector<Entry> entries;

  LogId last() const { return entries.empty() ? base : entries.back().id; }
  const Entry& at(Index index) const;
  bool contains(LogId id) const;
  // The parts of a write in their order: 0 hard state, 1 truncation, 2.. entries; only the first
  // `parts` take effect.
  void apply(const LogWrite& write, size_t parts = SIZE_MAX);
  void compact(Index upto);
  void reset(LogId new_base);
};

// Readers see every write.  A killed process leaves them in the page cache, where the next start
// finds them; a power cut leaves the durable ones and as many others as the test chooses.
class TestDisk {
 public:
  void write(LogWrite write) {
    visible_.apply(write);
    queue_.push_back(std::move(write));
  }
  // Completes up to `count` queued writes and returns the highest sequence, or 0 if none was
  // queued. A synced write also makes all earlier writes durable.
  uint64_t persist(size_t count = SIZE_MAX);
  bool idle() const { return queue_.empty(); }
  const LogWrite& oldest_queued() const { return queue_.front(); }
  size_t queued() const { return queue_.size(); }
  // Writes that a power cut can undo.
  size_t unsynced() const { return cached_.size() + queue_.size(); }

  // Simulates a process kill: the page cache survives.
  void kill();
  // Power loss: of the writes that are not durable the first `whole` survive and `parts` of the
  // next.
  void crash(size_t whole = 0, size_t parts = 0);

  // Completes the queued writes, then empties the log. Returns the same as persist().
  uint64_t reset(LogId base);
  // A crash may bring the compacted entries back.
  void compact(Index upto);

  EntriesLoaded load(const LoadRequest& request) const;
  // Returns the log as a node finds it at startup, with its state machine at `applied`.  Where the
  // log does not hold the applied mark it is reset to it.
  Restored restore(LogId applied, Configuration configuration, uint64_t cache_bytes);

  // Planted storage bugs: lose the newest entry; lose the queued writes and return their highest
  // sequence; bring a truncated entry back after the last one. The first and third require a
  // stopped node.
  void lose_last();
  uint64_t lose_queued();
  void bring_back(Entry entry);

  const DurableLog& durable() const { return durable_; }
  const DurableLog& visible() const { return visible_; }

 private:
  void sync();

  DurableLog durable_;
  DurableLog visible_;
  std::deque<LogWrite> cached_;  // in the page cache, oldest first
  std::deque<LogWrite> queue_;   // not completed; follows cached_
  bool lossy_ = false;           // after lose_queued(): non-contiguous writes are lost too
};

}  // namespace kvstore::raft::testing
