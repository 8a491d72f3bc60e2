// The real state machine over the memory store, without a log or a cluster.
#pragma once

#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "base/assert.hpp"
#include "kv/apply/state_machine.hpp"
#include "kv/commands/command_codec.hpp"
#include "support/memory_store.hpp"

namespace kvstore::check {

// Starts without keys, at revision 1.  Concurrency: [any-thread].
class MemoryMachine {
 public:
  MemoryMachine() : machine_(kv::StateMachine::open(&store_, kv::kFeatureLevelMax).value()) {
    apply(kv::RaiseLevel{kv::kFeatureLevelMax});
  }

  // Applies the command as the next committed entry.
  kv::CommandResult apply(const kv::Command& command) {
    const std::string data = kv::encode_command(command);
    std::lock_guard lock(mutex_);
    const kv::LogEntry entry{1, machine_->applied_index() + 1, kv::LogEntry::Kind::kCommand, data};
    std::vector<kv::CommandResult> results;
    const Status status = machine_->apply({&entry, 1}, &results);
    KVS_ASSERT(status.ok());
    return std::move(results.front());
  }

  std::unique_ptr<kv::View> open_view() { return store_.open_view().value(); }

 private:
  std::mutex mutex_;
  test::MemoryStore store_;
  const std::unique_ptr<kv::StateMachine> machine_;
};

}  // namespace kvstore::check
