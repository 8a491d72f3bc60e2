#include "runtime/stores/stopped_replica.hpp"

#include <algorithm>
#include <iterator>
#include <memory>
#include <vector>

#include <fmt/format.h>

#include "kv/commands/command_codec.hpp"
#include "kv/repair/damaged_reads.hpp"
#include "runtime/stores/state_migration.hpp"
#include "runtime/stores/stored_log.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr uint64_t kAppliedEntriesMax = 1024;

// Returns the last entry that can follow the state.
Result<uint64_t> end_of_continuation(const plugin::LogStore& log, const kv::AppliedMark& applied) {
  const Result<kvs_log_state> extent = log.state();
  if (!extent) return extent.status();
  if (applied.index < extent->base.index) {
    return corrupt(fmt::format("the state ends at index {} but the log begins after {}",
                               applied.index, extent->base.index));
  }
  if (applied.index >= extent->last.index) return applied.index;
  // After an interrupted install of a snapshot, the log is that of an older leader.
  const Result<uint64_t> term = log.term(applied.index);
  return term && *term != applied.term ? applied.index : extent->last.index;
}

}  // namespace

Status apply_whole_log(const plugin::LogStore& log, plugin::StateStore* state,
                       const RestoreCheck& may_continue, Status* log_damage, kv::LostKeys lost) {
  const auto fail_log = [log_damage](const Status& why) {
    if (log_damage == nullptr || !kv::is_damage(why)) return why;
    *log_damage = why;
    return Status();
  };
  if (Status s = migrate_state(state); !s.ok()) return s;
  const auto machine = kv::StateMachine::open(state, kv::kFeatureLevelMax);
  if (!machine) return machine.status();
  const Result<kv::AppliedMark> applied = applied_mark(state);
  if (!applied) return applied.status();
  const Result<uint64_t> last = end_of_continuation(log, *applied);
  if (!last) return fail_log(last.status());
  std::vector<kv::CommandResult> results;
  for (uint64_t count = kAppliedEntriesMax; (*machine)->applied_index() < *last;) {
    if (Status s = may_continue(); !s.ok()) return s;
    std::vector<raft::Entry> stored;
    const Status read = read_entries(log, (*machine)->applied_index() + 1, count, &stored);
    std::vector<kv::LogEntry> entries;
    const auto unsure = std::ranges::find_if(stored, [&lost](const raft::Entry& entry) {
      if (entry.kind != raft::EntryKind::kCommand) return false;
      const Result<kv::DecodedCommand> decoded = kv::decode_command(entry.data.view());
      return decoded && !lost.admits(decoded->command);
    });
    std::transform(stored.begin(), unsure, std::back_inserter(entries), to_kv);
    if (Status s = entries.empty() ? Status() : (*machine)->apply(entries, &results); !s.ok())
      return s;
    if (unsure != stored.end()) return fail_log(corrupt("the next write depends on what is lost"));
    // Single entries confirm the damage, and get past what a larger read takes with it.
    if (!read.ok() && std::exchange(count, 1) == 1) return fail_log(read);
  }
  return Status();
}

Status StoppedReplica::open(const ReplicaOptions& options, const KeyringFile& keys) {
  const Status claimed = folders_.claim(options, /*is_fresh=*/false, /*restores=*/false);
  return claimed.ok() ? folders_.open(options, keys, &log_, &state_) : claimed;
}

Result<raft::LogId> read_log_end(const ReplicaOptions& options, const KeyringFile& keys) {
  SingleStore<plugin::LogStore> log;
  if (Status s = log.open(options, keys, /*creates=*/false); !s.ok()) return s;
  const Result<WritableLog::Extent> extent = StoredLog(&log.store).extent();
  if (!extent) return extent.status();
  return extent->last;
}

}  // namespace kvstore::node::runtime
