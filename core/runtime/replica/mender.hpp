// The apply thread's part of a repair: it applies entries despite damage, and replaces the state by
// an intact copy.  ../repair/README.md has the rules.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "kv/apply/state_machine.hpp"
#include "kv/repair/lost_keys.hpp"
#include "node/node.hpp"
#include "plugin/log_store.hpp"
#include "runtime/disk/copy_space.hpp"

namespace kvstore::node::runtime {

class Mender {
 public:
  struct Parts {
    const plugin::LogStore* log;
    kv::Store* state;
    kv::StateMachine* machine;
    const CopySpace* space;
    std::string state_folder;
    std::function<Status()> sync;                          // makes the state durable
    std::function<void(std::function<void(Node&)>)> post;  // to the raft thread
  };
  // The pointers must outlive this object.
  explicit Mender(Parts parts) : parts_(std::move(parts)) {}

  // ---- [any-thread]

  // See Context::is_alone().
  void set_alone(bool is_alone) { is_alone_ = is_alone; }
  bool is_alone() const { return is_alone_; }
  // These two are as in RepairPort.
  void expect(uint64_t token, std::vector<RunFetcher> sources);
  bool cancel();
  // Ends a copy in progress, and refuses all later ones.
  void stop() { is_stopping_ = true; }
  // NO_SPACE unless a second copy of the state fits above the disk reserve.
  Status check_room() const;

  // ---- [apply-thread]

  // Returns true if a client or this node waits for the entry, which thus is not acknowledged.
  using IsAwaited = FunctionRef<bool(uint64_t index)>;
  // Like StateMachine::apply(), but appends to `results`.  An entry that it skips is INDETERMINATE.
  Status apply(std::span<const kv::LogEntry> entries, IsAwaited is_awaited,
               std::vector<kv::CommandResult>* results);
  // Call it after apply() for a Checkpoint with a token.  Returns false if it needs a view.
  Result<bool> on_checkpoint(const kv::LogEntry& entry, const kv::Checkpoint& checkpoint);
  // True while the state is behind the entries that apply() has taken.
  bool is_blocked() const { return is_blocked_; }
  void on_state_replaced();

 private:
  struct Expected {
    uint64_t token;
    std::vector<RunFetcher> sources;
  };

  Status try_apply(std::span<const kv::LogEntry>* entries, std::vector<kv::CommandResult>* results);
  Status apply_alone(const kv::LogEntry& entry, const Status& why, IsAwaited is_awaited,
                     std::vector<kv::CommandResult>* results);
  void skip(const kv::LogEntry& entry, std::vector<kv::CommandResult>* results);
  Status apply_as_void(const kv::LogEntry& entry);
  Status replay(const kv::LogEntry& last);

  using Copy = FunctionRef<Status(kv::View& view, const kv::PairSink& sink)>;
  Status mend(const kv::LogEntry& checkpoint, const std::vector<RunFetcher>& peers);
  Status mend_alone(const kv::LogEntry* next);
  Status mend_at(const kv::LogEntry* checkpoint, const std::vector<RunFetcher>& peers);
  Status replace_state(const kv::LogEntry* checkpoint, Copy copy);
  Result<kv::PairRun> fetch(const RunFetcher& peer, const RunRequest& request) const;

  const Parts parts_;
  std::atomic<bool> is_alone_{false};
  std::atomic<bool> is_stopping_{false};
  std::mutex mutex_;
  std::optional<Expected> expected_;  // guarded by mutex_

  bool is_blocked_ = false;
  uint64_t blocking_term_ = 0;         // of the entry that follows the state
  std::string skipped_configuration_;  // the newest; empty: none
  std::optional<kv::Loss> obstacle_;   // has ended the last mend_alone()
  Status failure_;                     // of the machine or the store, which stops the replica
  std::vector<kv::CommandResult> scratch_;
};

}  // namespace kvstore::node::runtime
