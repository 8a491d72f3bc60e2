// Finds the time of the newest backup in the status keys of the agents, for keyspace.list.
#pragma once

#include <cstdint>
#include <functional>

#include "kv/store.hpp"
#include "node/ports.hpp"
#include "runtime/fatal.hpp"
#include "runtime/worker.hpp"
#include "wire/handshake.hpp"

namespace kvstore::node::runtime {

// Reads in the background, because a store may have to skip many deleted keys.
class BackupFinder {
 public:
  // `report` gets a Unix time in ms, or 0 if no running agent has stored a backup.  It runs on a
  // background thread.
  void start(kv::Store* state, std::function<void(uint64_t)> report, FatalFn fatal,
             ThreadPool* pool);
  void stop() { worker_.stop(); }
  // Starts a search, unless the last one is recent.  Call it from one thread.
  void tick(Clock& clock, const wire::ClusterId& cluster);

 private:
  struct Search {
    wire::ClusterId cluster;
    uint64_t wall_ms;

    Result<uint64_t> run(kv::Store& state) const;
    uint64_t time_in(Bytes value) const;
  };

  Worker<Search> worker_;
  uint64_t last_interval_ = UINT64_MAX;
};

}  // namespace kvstore::node::runtime
