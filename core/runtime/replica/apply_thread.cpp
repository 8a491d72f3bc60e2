#include "runtime/replica/apply_thread.hpp"

#include <algorithm>
#include <utility>
#include <variant>

#include "kv/commands/command_codec.hpp"
#include "runtime/clock.hpp"
#include "runtime/stores/stored_log.hpp"

namespace kvstore::node::runtime {
namespace {

// Limits for one state write, so that a long backlog does not delay completions.
constexpr size_t kGroupEntriesMax = 1024;
constexpr size_t kGroupBytesMax = 4 << 20;

size_t bytes_of(const ApplyBatch& batch) {
  size_t bytes = 0;
  for (const raft::Entry& e : batch.entries) bytes += e.data.size();
  return bytes;
}

// Returns the revision of a compaction that a client requested, or 0 for any other entry.
uint64_t requested_compaction(const kv::LogEntry& e) {
  return e.kind == kv::LogEntry::Kind::kCommand ? kv::watchable_compaction(e.data) : 0;
}

void complete(CommittedProposal* proposal, raft::LogId id, kv::CommandResult result,
              uint64_t apply_ns) {
  ProposalOutcome outcome;
  outcome.code = result.code;
  outcome.message = result.message;
  outcome.committed = result.code == Code::kOk ? Committed::kYes : Committed::kNo;
  if (result.code == Code::kIndeterminate) outcome.committed = Committed::kUnknown;
  outcome.at = id;
  outcome.apply_ns = apply_ns;
  outcome.result = std::move(result);
  proposal->finish(std::move(outcome));
}

void abandon(ApplyBatch* batch) {
  for (auto& [offset, proposal] : batch->proposals)
    proposal->fail_unknown("the node stopped; the write may still take effect");
}

}  // namespace

void ApplyThread::start() {
  worker_.start("kvs-apply", [this](std::vector<Task>* tasks) { run(tasks); });
}

void ApplyThread::stop() {
  worker_.stop();
  syncer_.stop();
}

void ApplyThread::stop_hashing() {
  cancels_hash_ = true;
  hasher_.stop();
}

void ApplyThread::apply(ApplyBatch batch) {
  worker_.push(std::move(batch));
}
void ApplyThread::sync() {
  syncer_.replace([this] {
    const Result<kvs_log_id> durable = sync_now();
    if (!durable) return callbacks_.fatal(durable.status());
    callbacks_.synced({{durable->term}, {durable->index}});
  });
}

Result<kvs_log_id> ApplyThread::sync_now() {
  const std::lock_guard lock(sync_mutex_);
  return store_->sync();
}

template <typename T, typename Function>
void ApplyThread::post_read(Function read, std::function<void(Result<T>)> done) {
  worker_.push(StateRead([this, read = std::move(read), done = std::move(done)] {
    Result<std::unique_ptr<kv::View>> view = store_->open_view();
    Result<T> result = view ? read(**view) : Result<T>(view.status());
    if (kv::is_damage(result.status())) callbacks_.on_failed_read(result.status());
    done(std::move(result));
  }));
}

void ApplyThread::read_lease_keys(uint64_t lease, const std::string& after, uint64_t limit,
                                  std::function<void(Result<kv::LeaseKeys>)> done) {
  post_read([=](kv::View& view) { return kv::read_lease_keys(view, lease, after, limit); },
            std::move(done));
}
void ApplyThread::read_key_ttl(const std::string& key,
                               std::function<void(Result<kv::KeyTtl>)> done) {
  post_read([=](kv::View& view) { return kv::read_key_ttl(view, key); }, std::move(done));
}
void ApplyThread::read_namespaces(std::function<void(Result<std::vector<kv::Namespace>>)> done) {
  post_read(&kv::read_namespaces, std::move(done));
}
void ApplyThread::install(Replace replace, raft::SnapshotMeta meta,
                          std::function<void(const AppliedReport&)> done) {
  worker_.push(Install{std::move(replace), std::move(meta), std::move(done)});
}

void ApplyThread::run(std::vector<Task>* tasks) {
  std::vector<ApplyBatch*> group;
  size_t group_entries = 0;
  size_t group_bytes = 0;
  Status status;
  auto flush = [&] {
    if (!status.ok() || failed_) {
      for (ApplyBatch* batch : group) abandon(batch);
    } else if (!group.empty()) {
      status = apply_group(group);
    }
    group.clear();
    group_entries = group_bytes = 0;
  };
  for (Task& task : *tasks) {
    if (auto* batch = std::get_if<ApplyBatch>(&task)) {
      group.push_back(batch);
      group_entries += batch->entries.size();
      group_bytes += bytes_of(*batch);
      if (group_entries >= kGroupEntriesMax || group_bytes >= kGroupBytesMax) flush();
      continue;
    }
    flush();
    if (!status.ok() || failed_) continue;
    if (auto* install = std::get_if<Install>(&task)) {
      status = run_install(install);
    } else {
      std::get<StateRead>(task)();
    }
  }
  flush();
  if (!status.ok() && !failed_) {
    failed_ = true;
    callbacks_.fatal(status);
  }
}

Status ApplyThread::apply_group(std::span<ApplyBatch*> group) {
  const uint64_t begin_ns = boot_time_ns();
  group_ = group;
  entries_.clear();
  for (const ApplyBatch* batch : group) {
    for (const raft::Entry& e : batch->entries) entries_.push_back(to_kv(e));
  }
  const auto is_auth_on = [this] { return machine_->rules()->mode() == kv::auth::Mode::kOn; };
  const bool was_open = !is_auth_on();
  Status status = apply_entries();
  // A crash must not open the node again: without a quorum, it would not repeat these entries.
  if (status.ok() && was_open && is_auth_on()) status = sync_now().status();
  if (!status.ok()) {
    for (ApplyBatch* batch : group) abandon(batch);
    return status;
  }
  KVS_ASSERT(results_.size() == entries_.size());
  const uint64_t apply_ns = boot_time_ns() - begin_ns;
  // Report before completing, so that a client that learns of a write can also read it.
  AppliedReport applied = report();
  if (repair_->mender().is_blocked()) applied.skipped = {entries_.back().index};
  callbacks_.applied(applied);
  callbacks_.advanced(machine_->revision());
  size_t start = 0;
  for (ApplyBatch* batch : group) {
    for (auto& [offset, proposal] : batch->proposals) {
      complete(proposal.get(), batch->entries[offset].id, std::move(results_[start + offset]),
               apply_ns);
    }
    start += batch->entries.size();
  }
  return Status();
}

// A client may compact the newest changes, so let the watches read them first.
Status ApplyThread::apply_entries() {
  results_.clear();
  auto start = entries_.begin();
  for (auto entry = start; entry != entries_.end(); ++entry) {
    const uint64_t revision = requested_compaction(*entry);
    if (revision == 0) continue;
    if (Status s = apply_part({start, entry}); !s.ok()) return s;
    start = entry;
    if (revision <= machine_->compacted_revision() || revision > machine_->revision()) continue;
    callbacks_.advanced(machine_->revision());
    callbacks_.compacting(revision);
  }
  return apply_part({start, entries_.end()});
}

// Applies the entries in one state write, except that it splits at each checkpoint to open a view.
Status ApplyThread::apply_part(std::span<const kv::LogEntry> entries) {
  std::span<const kv::LogEntry> rest = entries;
  while (!rest.empty()) {
    auto checkpoint = std::find_if(rest.begin(), rest.end(), [](const kv::LogEntry& e) {
      return e.kind == kv::LogEntry::Kind::kCommand && kv::is_checkpoint(e.data);
    });
    const bool found = checkpoint != rest.end();
    const auto count = static_cast<size_t>(checkpoint - rest.begin()) + (found ? 1 : 0);
    Status status = repair_->mender().apply(
        rest.first(count), [this](uint64_t index) { return is_awaited(index); }, &results_);
    if (status.ok() && found) status = on_checkpoint(*checkpoint);
    if (!status.ok()) return status;
    rest = rest.subspan(count);
  }
  return Status();
}

bool ApplyThread::is_awaited(uint64_t index) const {
  return std::ranges::any_of(group_, [index](const ApplyBatch* batch) {
    return std::ranges::any_of(batch->proposals, [&](const auto& proposal) {
      return batch->entries[proposal.first].id.index.value == index;
    });
  });
}

Status ApplyThread::on_checkpoint(const kv::LogEntry& entry) {
  const auto part = std::get<kv::Checkpoint>(kv::decode_command(entry.data)->command);
  if (part.mend_token != 0) {
    const Result<bool> is_done = repair_->mender().on_checkpoint(entry, part);
    if (!is_done || *is_done) return is_done.status();
  }
  Result<std::unique_ptr<kv::View>> view =
      repair_->mender().is_blocked() && part.mend_token == 0
          ? Status(Code::kBusy, "this node waits for its repair")
          : store_->open_view();
  if (!view) {
    callbacks_.hashed(entry.index, view.status());
  } else if (part.mend_token != 0) {
    repair_->views().add(part.mend_token, machine_->applied_index(), std::move(*view));
  } else if (part.part_bytes != 0) {
    repair_->verifier().verify(std::move(*view), part, entry.index);
  } else {
    queue_hash(std::move(*view), entry.index);
  }
  return Status();
}

// A view that still waits is dropped: only the newest checkpoint can have a client waiting for it.
void ApplyThread::queue_hash(std::shared_ptr<kv::View> view, uint64_t index) {
  hasher_.replace([this, index, view = std::move(view)]() mutable {
    const Result<kv::StateHash> hash =
        kv::hash_state(*view, [this] { return cancels_hash_.load(); });
    view.reset();
    callbacks_.hashed(index, hash);
  });
}

Status ApplyThread::run_install(Install* install) {
  const raft::SnapshotMeta& meta = install->meta;
  const kv::AppliedMark mark{meta.last.term.value, meta.last.index.value,
                             meta.configuration.encode()};
  machine_->begin_replace();
  if (Status s = install->replace(mark); !s.ok()) return s;
  if (Status s = machine_->reload(); !s.ok()) return s;
  repair_->mender().on_state_replaced();
  install->done(report());
  callbacks_.advanced(machine_->revision());
  return Status();
}

AppliedReport ApplyThread::report() {
  AppliedReport r = AppliedReport::of(machine_);
  r.bytes = store_->take_written_bytes();
  return r;
}

}  // namespace kvstore::node::runtime
