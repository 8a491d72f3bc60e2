// Finds the time of the newest backup in the status keys of the agents, for keyspace.list.
#pragma once

#include <cstdint>
#include <functional>

#include "kv/store.hpp"
#include "runtime/fatal.hpp"
#include "runtime/worker.hpp"

namespace kvstore::node::runtime {

// Returns a Unix time in ms, or 0 if no running agent has stored a backup.
Result<uint64_t> read_backup_time(kv::View& view);

// Reads in the background, because a store may have to skip many deleted keys.
class BackupFinder {
 public:
  // `report` gets the result of read_backup_time(), on a background thread.
  void start(kv::Store* state, std::function<void(uint64_t)> report, FatalFn fatal,
             ThreadPool* pool);
  void stop() { worker_.stop(); }
  // Starts a search, unless the last one is recent.  Call it from one thread.
  void tick(uint64_t now_ms);

 private:
  Worker<char> worker_;
  uint64_t next_ms_ = 0;
};

}  // namespace kvstore::node::runtime
