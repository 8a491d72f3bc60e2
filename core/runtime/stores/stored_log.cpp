#include "runtime/stores/stored_log.hpp"

#include <fmt/format.h>

#include "kv/commands/command_codec.hpp"
#include "plugin/slice.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr uint64_t kReadBytes = 8 << 20;

kvs_log_id to_abi(raft::LogId id) {
  return {id.term.value, id.index.value};
}

bool changes_rules(const raft::Entry& entry) {
  return entry.kind == raft::EntryKind::kCommand && kv::is_rules_change(entry.data.view());
}

}  // namespace

Status StoredLog::change(FunctionRef<Status()> run) {
  if (is_abandoned_) return Status();
  Status status = run();
  if (status.ok() || !contain_ || !contain_(status)) return status;
  is_abandoned_ = true;
  return Status();
}

Status StoredLog::write(const raft::LogWrite& write, bool syncs) {
  uint32_t flags = 0;
  kvs_hard_state hard{};
  if (syncs) flags |= KVS_LOG_SYNC;
  if (write.truncate_from) flags |= KVS_LOG_TRUNCATE;
  if (write.hard_state) {
    flags |= KVS_LOG_SET_HARD_STATE;
    hard = {write.hard_state->term.value, write.hard_state->voted_for.value,
            write.hard_state->commit.value};
  }
  entries_.clear();
  for (const raft::Entry& e : write.entries) {
    entries_.push_back(
        {to_abi(e.id), static_cast<uint32_t>(e.kind), e.crc, plugin::to_slice(e.data.view())});
  }
  return change([&] {
    return store_->write(flags, hard, write.truncate_from.value_or(raft::Index{}).value, entries_);
  });
}

Status StoredLog::compact(raft::LogId upto) {
  return change([&] { return store_->compact(to_abi(upto)); });
}

Status StoredLog::reset(raft::LogId base) {
  return change([&] { return store_->reset(to_abi(base)); });
}

Result<WritableLog::Extent> StoredLog::extent() const {
  const Result<kvs_log_state> state = store_->state();
  if (!state) return state.status();
  return Extent{{{state->base.term}, {state->base.index}},
                {{state->last.term}, {state->last.index}},
                {{state->hard.term}, {state->hard.voted_for}, {state->hard.commit}}};
}

kv::LogEntry to_kv(const raft::Entry& e) {
  static_assert(int(raft::EntryKind::kNoop) == int(kv::LogEntry::Kind::kNoop) &&
                int(raft::EntryKind::kCommand) == int(kv::LogEntry::Kind::kCommand) &&
                int(raft::EntryKind::kConfiguration) == int(kv::LogEntry::Kind::kConfiguration));
  return {e.id.term.value, e.id.index.value, static_cast<kv::LogEntry::Kind>(e.kind),
          e.data.view()};
}

Result<raft::Entry> entry_from_abi(const kvs_entry& e) {
  if (e.kind > static_cast<uint32_t>(raft::EntryKind::kConfiguration)) {
    return Status(Code::kCorrupt,
                  fmt::format("log entry {} has unknown kind {}", e.id.index, e.kind));
  }
  raft::Entry entry;
  entry.id = {{e.id.term}, {e.id.index}};
  entry.kind = static_cast<raft::EntryKind>(e.kind);
  entry.crc = e.crc32c;
  entry.data = SharedBytes::copy_of(plugin::to_bytes(e.data));
  if (!raft::entry_intact(entry)) {
    return Status(
        Code::kCorrupt,
        fmt::format("log entry {} has a checksum mismatch: the log is damaged", e.id.index));
  }
  return entry;
}

Status read_entries(const plugin::LogStore& log, uint64_t first, uint64_t count,
                    std::vector<raft::Entry>* entries, uint64_t bytes_max) {
  return log.read(first, count, bytes_max, [entries](const kvs_entry& stored) {
    Result<raft::Entry> entry = entry_from_abi(stored);
    if (entry) entries->push_back(std::move(*entry));
    return entry.status();
  });
}

Status read_whole_log(const plugin::LogStore& log, FunctionRef<Status(const raft::Entry&)> visit) {
  const Result<kvs_log_state> state = log.state();
  if (!state) return state.status();
  for (kvs_log_id last = state->base; last.index < state->last.index;) {
    Status s = log.read(last.index + 1, UINT64_MAX, kReadBytes, [&](const kvs_entry& e) {
      Result<raft::Entry> entry = entry_from_abi(e);
      if (!entry) return entry.status();
      if (e.id.index != last.index + 1) {
        return corrupt(
            fmt::format("found log entry {} where {} was expected", e.id.index, last.index + 1));
      }
      if (e.id.term < last.term) {
        return corrupt(fmt::format("log entry {} has term {}, but the previous entry has term {}",
                                   e.id.index, e.id.term, last.term));
      }
      last = e.id;
      return visit(*entry);
    });
    if (!s.ok()) return s;
  }
  return Status();
}

Result<uint64_t> find_rules_change(const plugin::LogStore& log, uint64_t applied_index) {
  const Result<kvs_log_state> state = log.state();
  if (!state) return state.status();
  uint64_t found = 0;
  for (uint64_t last = applied_index; last < state->last.index;) {
    const Status read = log.read(last + 1, UINT64_MAX, kReadBytes, [&](const kvs_entry& e) {
      const Result<raft::Entry> entry = entry_from_abi(e);
      last = e.id.index;
      if (entry && changes_rules(*entry)) found = last;
      return entry.status();
    });
    if (!read.ok()) return read;
  }
  return found;
}

}  // namespace kvstore::node::runtime
