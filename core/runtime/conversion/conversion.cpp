#include "runtime/conversion/conversion.hpp"

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <type_traits>
#include <utility>

#include <fmt/format.h>
#include <sys/stat.h>

#include "base/log.hpp"
#include "data_dir/damage_mark.hpp"
#include "data_dir/layout.hpp"
#include "runtime/conversion/staged_stores.hpp"
#include "runtime/conversion/store_copy.hpp"
#include "runtime/disk/disk_monitor.hpp"
#include "runtime/disk/holdings_file.hpp"
#include "runtime/keyspaces/hosted_replica.hpp"
#include "runtime/stores/replica_files.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr uint64_t kConversionReportMs = 2'000;
constexpr uint64_t kSpaceCheckBytes = 1 << 20;
// Plugins wait while the disk is full, so a conversion must stop before that.
constexpr uint64_t kSpareBytesMin = 128 << 20;

dev_t device_of(const std::string& path) {
  struct stat info {};
  return ::stat(path.c_str(), &info) == 0 ? info.st_dev : 0;
}

}  // namespace

ReplicaOptions with_old_plugins(const ProcessOptions& options) {
  ReplicaOptions old = options.replica;
  old.log = options.old_log.value_or(options.replica.log);
  old.state = options.old_state.value_or(options.replica.state);
  return old;
}

Conversion::Conversion(const ProcessOptions& options, const KeyringFile& keys, IdentityFile* node)
    : options_(options), keys_(keys), node_(node), home_(with_old_plugins(options)) {
  // Otherwise, an unfinished copy would count as committed.
  KVS_ASSERT(!options.old_log || options.replica.log.id != node->log_plugin);
  KVS_ASSERT(!options.old_state || options.replica.state.id != node->state_plugin);
}

// ---- Checking

Status Conversion::check() {
  Status status = find_replicas();
  if (status.ok()) status = check_stores();
  return status.ok() ? status : failure(status);
}

Status Conversion::find_replicas() {
  const Result<ReplicaFiles> files =
      read_replica_files(home_.data_dir, node_->id, keys_.keyring(), node_->has_hosted);
  if (!files) return files.status();
  has_journal_ = files->has_journal;
  replicas_.emplace(raft::kNoNode, home_);
  const Catalog& catalog = *files->record.catalog;
  std::vector<Keyspace> groups = catalog.keyspaces;
  groups.insert(groups.end(), catalog.predecessors.begin(), catalog.predecessors.end());
  for (const Keyspace& keyspace : groups) {
    for (const ReplicaInfo& replica : keyspace.replicas) {
      if (replica.node != node_->id || replica.id > files->record.newest_created) continue;
      const auto folder = files->folders.find(replica.id);
      // It may come back, and would then need the old plugins and the journal.
      if (folder == files->folders.end()) {
        return invalid(fmt::format(
            "the replica of '{}' is lost: first build it again, or recover the keyspace",
            keyspace.name));
      }
      replicas_.emplace(replica.id, replica_options(home_, keyspace, folder->second));
    }
  }
  return Status();
}

Status Conversion::check_stores() const {
  std::error_code absent;
  const uint64_t ballast =
      std::filesystem::file_size(layout::path(home_.data_dir, layout::kBallast), absent);
  std::map<dev_t, uint64_t> released{{device_of(home_.data_dir), absent ? 0 : ballast}}, needed;
  const auto add = [&needed](const std::string& store) {
    needed[device_of(store)] += used_bytes_of(store);
    return check_replaceable(store);
  };
  for (const auto& [id, replica] : replicas_) {
    Status status = read_holdings(replica.data_dir).status();
    if (status.ok()) status = StoreOpener().claim(replica, /*is_fresh=*/false, /*restores=*/false);
    if (status.ok() && options_.old_log) status = add(layout::path(replica.data_dir, layout::kLog));
    if (status.ok() && options_.old_state)
      status = add(layout::path(replica.data_dir, layout::kState));
    if (!status.ok()) return in_keyspace(replica.keyspace, status);
  }
  for (const auto& [id, replica] : replicas_) {
    const dev_t disk = device_of(replica.data_dir);
    if (Status s = check_space(replica.data_dir, needed[disk], released[disk]); !s.ok()) return s;
  }
  if (Status s = has_journal_ ? SharedLog::check(home_) : Status(); !s.ok()) return s;
  return options_.old_log ? check_replaceable(layout::path(home_.data_dir, layout::kJournal))
                          : Status();
}

Status Conversion::check_space(const std::string& folder, uint64_t needed_bytes,
                               uint64_t released_bytes) const {
  const Result<uint64_t> free = free_bytes_of(folder);
  if (!free) return free.status();
  const uint64_t spare_bytes = std::max(home_.node.disk_reserve_bytes, kSpareBytesMin);
  if (*free + released_bytes >= needed_bytes + spare_bytes) return Status();
  const std::string need =
      needed_bytes == 0 ? "more space" : fmt::format("about {} MiB", (needed_bytes >> 20) + 1);
  return {Code::kNoSpace,
          fmt::format("the copy needs {} besides the reserve of {} MiB, but the disk of {} has "
                      "only {} MiB free",
                      need, spare_bytes >> 20, folder, (*free + released_bytes) >> 20)};
}

Status Conversion::failure(const Status& why) const {
  if (is_damaged_store(why)) return why;
  return {why.code(),
          fmt::format("cannot convert {}: {}. The log is still in {}, and the state in {}. "
                      "Each start tries again, unless you configure these plugins",
                      home_.data_dir, why.message(), home_.log.id, home_.state.id)};
}

// ---- Converting

Status Conversion::run() {
  if (const Status staged = stage_all(); !staged.ok()) {
    if (Status s = settle_staged_stores(home_.data_dir, *node_, keys_.keyring()); !s.ok())
      KVS_LOG(kWarn, "storage", "{}; the next start tries again", s.message());
    return failure(staged);
  }
  node_->log_plugin = options_.replica.log.id;
  node_->state_plugin = options_.replica.state.id;
  // After an error, either version of node.json may be on the disk.  Both sets of stores must stay.
  if (Status s = write_identity(home_.data_dir, *node_); !s.ok()) return s;
  if (Status s = settle_staged_stores(home_.data_dir, *node_, keys_.keyring()); !s.ok()) return s;
  KVS_LOG(kInfo, "storage", "converted {}: log={} state={}", home_.data_dir, node_->log_plugin,
          node_->state_plugin);
  return Status();
}

Status Conversion::stage_all() {
  SharedLog journal;
  const bool empties_journal = has_journal_ && options_.old_log;
  if (has_journal_) {  // its checks would otherwise refuse the start after the commit
    // LogWriter::add() returns the errors.
    if (Status s = journal.open(home_, keys_, /*may_create=*/false, [](const Status&) {}); !s.ok())
      return s;
    for (const auto& [id, replica] : replicas_) {
      const auto refuse = std::bind_front(in_keyspace, replica.keyspace);
      if (Status s = journal.check_replica(id, replica, keys_, refuse); !s.ok()) return s;
    }
  }
  size_t number = 0;
  for (const auto& [id, replica] : replicas_) {
    KVS_LOG(kInfo, "storage", "converting the keyspace '{}' ({} of {})", replica.keyspace, ++number,
            replicas_.size());
    reported_ms_ = clock_.now_ms();
    Status status = empties_journal && id ? repeat_journal(&journal, id) : Status();
    if (status.ok() && options_.old_log) status = stage<plugin::LogStore>(replica, layout::kLog);
    if (status.ok() && options_.old_state)
      status = stage<plugin::StateStore>(replica, layout::kState);
    if (status.ok()) status = mark_verified(replica.data_dir, node_->id);
    // The replica then checks itself when it starts.
    if (is_damaged_store(status)) (void)write_suspicion(replica.data_dir, {status.message(), {}});
    if (!status.ok()) return in_keyspace(replica.keyspace, status);
  }
  return Status();
}

Status Conversion::repeat_journal(SharedLog* journal, raft::NodeId replica) const {
  SingleStore<plugin::LogStore> old;
  if (Status s = old.open(replicas_.at(replica), keys_, /*creates=*/false); !s.ok()) return s;
  return journal->repeat(replica, &old.store);
}

template <typename Store>
Status Conversion::stage(const ReplicaOptions& from, const char* role) {
  ReplicaOptions to = from;
  to.data_dir = staging_folder(from.data_dir) + "/new";
  to.log = options_.replica.log;
  to.state = options_.replica.state;
  const auto progress = [&](const char* doing) {
    step_bytes_ = 0;
    const std::string step = fmt::format("{} the {} of '{}'", doing, role, from.keyspace);
    return [this, step, &from](uint64_t bytes) { return advance(bytes, step, from.data_dir); };
  };
  const auto copy = [&]() -> Result<uint64_t> {
    SingleStore<Store> source, target;
    Status status = may_continue(from.data_dir);
    if (status.ok()) status = source.open(from, keys_, /*creates=*/false);
    if (status.ok()) status = target.open(to, keys_, /*creates=*/true);
    if (!status.ok()) return status;
    if constexpr (std::is_same_v<Store, plugin::StateStore>)
      target.folder.upgrade_state(node_->feature_level, &target.store);
    return copy_store(&source.store, &target.store, progress("copying"));
  };
  const Result<uint64_t> expected = copy();
  if (!expected) return expected.status();

  // The copy must survive a close and a move, so it goes through both while the original exists.
  const std::string written =
      std::exchange(to.data_dir, staging_folder(from.data_dir)) + '/' + role;
  if (std::rename(written.c_str(), (to.data_dir + '/' + role).c_str()) != 0)
    return io_error("cannot rename", written);
  const Status differs(Code::kIo,
                       fmt::format("the new plugin has not kept an exact copy of the {}", role));
  SingleStore<Store> kept;
  if (Status s = kept.open(to, keys_, /*creates=*/false); !s.ok())
    return is_damaged_store(s) ? differs : s;
  const Result<uint64_t> found = hash_store(&kept.store, progress("verifying"));
  return is_damaged_store(found.status()) || (found && *found != *expected) ? differs
                                                                            : found.status();
}

Status Conversion::advance(uint64_t bytes, const std::string& step, const std::string& folder) {
  const uint64_t before = std::exchange(step_bytes_, step_bytes_ + bytes);
  if (before / kSpaceCheckBytes == step_bytes_ / kSpaceCheckBytes) return Status();
  if (clock_.now_ms() >= reported_ms_ + kConversionReportMs) {
    reported_ms_ = clock_.now_ms();
    KVS_LOG(kInfo, "storage", "{}: {} MiB", step, step_bytes_ >> 20);
  }
  return may_continue(folder);
}

// The copy can be far larger than the estimate of check(), if only the old plugin compresses.
Status Conversion::may_continue(const std::string& folder) const {
  if (options_.is_stop_requested()) return {Code::kCancelled, "the node was told to stop"};
  return check_space(folder, 0, 0);
}

}  // namespace kvstore::node::runtime
