#include "restore_directory.hpp"

#include <cerrno>
#include <cstring>

#include <unistd.h>

#include "auth_request.hpp"
#include "base/crc32c.hpp"
#include "common/process.hpp"
#include "data_dir/layout.hpp"
#include "display.hpp"
#include "json_out.hpp"
#include "kv/records/namespace_records.hpp"
#include "kv/successor.hpp"
#include "progress.hpp"
#include "restore/keys.hpp"
#include "seal/sealed_file.hpp"
#include "set_aside.hpp"
#include "wire/replay_file.hpp"

namespace kvstore::cli {
namespace {

constexpr size_t kReplayBufferBytes = 256 << 10;

// Writes layout::kRestoreChanges.  Lifecycle: open(), add() each change, commit().
class ReplayOutput {
 public:
  ReplayOutput(const std::filesystem::path& dir, const seal::KeyPtr& key)
      : file_(restore_output(dir, layout::kRestoreChanges)) {
    if (key) encrypter_.emplace(key);
  }

  Status open() { return file_.open(); }

  Status add(kv::KeyChange change) {
    const bool in_parts = change.value.size() > kv::kPartBytes;
    for (size_t at = 0; in_parts && at < change.value.size(); at += kv::kPartBytes) {
      wire::append_replay_part(&buffer_, change.value.substr(at, kv::kPartBytes));
      if (Status s = flush(); !s.ok()) return s;
    }
    if (in_parts) change.value = {};
    wire::append_replay_change(&buffer_, change);
    return buffer_.size() >= kReplayBufferBytes ? flush() : Status();
  }

  Status add(const kv::SystemEvent& event) {
    wire::append_replay_event(&buffer_, event);
    return buffer_.size() >= kReplayBufferBytes ? flush() : Status();
  }

  // Returns the checksum of the file's plaintext.
  Result<uint32_t> commit() {
    Status status = flush();
    if (status.ok() && encrypter_) status = file_.write(encrypter_->finish());
    if (status.ok()) status = file_.commit(/*replace=*/true);
    if (!status.ok()) return status;
    return checksum_;
  }

 private:
  Status flush() {
    checksum_ = crc32c(checksum_, buffer_);
    Status written = file_.write(encrypter_ ? encrypter_->feed(buffer_) : Bytes(buffer_));
    buffer_.clear();
    return written;
  }

  tools::DurableOutput file_;
  std::optional<seal::FileWriter> encrypter_;
  std::string buffer_;
  uint32_t checksum_ = 0;
};

// Writes the files for the reader's current chain.  Renames nothing before all input is checked.
Status place_chain(restore::MomentReader* reader, const seal::KeyPtr& key,
                   const std::filesystem::path& dir, RestorePlan plan, bool allows_revoked,
                   Progress* progress, std::optional<uint64_t>* keys) {
  ReplayOutput changes(dir, key);
  tools::DurableOutput base = restore_output(dir, layout::kRestoreSnapshot);
  if (Status s = changes.open(); !s.ok()) return s;
  if (Status s = base.open(); !s.ok()) return s;

  restore::ChangedKeys changed;
  progress->set_total(0, "changes");
  const Status read = reader->read_changes([&](const backup::Change& change) {
    progress->update(reader->changes());
    changed.add(change);
    return changes.add(change);
  });
  if (!read.ok()) return read;

  progress->set_total(reader->chain().base.bytes, "bytes");
  uint64_t bytes = 0, count = changed.existing();
  const Result<restore::BaseFacts> copied = reader->read_base(
      [&](Bytes piece) {
        progress->update(bytes += piece.size());
        return base.write(piece);
      },
      [&](const wire::SnapshotPair& pair) {
        if (pair.table == kv::kTableUser && changed.is_unchanged(pair.key)) count++;
        return take_quota(pair, &plan);
      });
  if (!copied) return copied.status();
  if (Status s = check_encryption(plan, dir, key, copied->is_node_encrypted); !s.ok()) return s;
  if (!changed.end()) *keys = count;

  bool has_events = false;
  const auto add_event = [&](const kv::SystemEvent& event) {
    if (plan.drops_users && event.concerns(kv::auth::kPrefix)) return Status();
    has_events = true;
    return changes.add(event);
  };
  Status rules = reader->read_rules(add_event);
  if (rules.ok() && !allows_revoked) rules = reader->read_revocations(add_event);
  if (rules.code() == Code::kConflict) {
    return {rules.code(),
            rules.message() + ": a restore needs --allow-revoked, and may revive revoked access"};
  }
  if (!rules.ok()) return rules;

  plan.fingerprint = copied->fingerprint;
  plan.moment_revision = reader->revision();
  plan.moment_time_ms = reader->time_ms();
  if (reader->changes() != 0 || has_events) {
    const Result<uint32_t> checksum = changes.commit();
    if (!checksum) return checksum.status();
    plan.changes = {*checksum, reader->revision(), has_events};
  }
  if (Status s = write_plan(dir, plan); !s.ok()) return s;
  return base.commit(/*replace=*/true);
}

// Returns the data directory in which `dir` stages a keyspace.
std::filesystem::path node_of(const std::filesystem::path& dir) {
  return dir.parent_path().parent_path();
}

// Returns 0 if the node has not recorded one.
uint64_t disk_reserve_of(const std::filesystem::path& data_dir) {
  const Result<std::string> text = read_whole_file(data_dir / layout::kDiskHints);
  Json hints = sdk::parse_json<Json>(text ? *text : "");
  if (!hints.is_object() || !hints["reserve_bytes"].is_number_unsigned()) return 0;
  return hints["reserve_bytes"].get<uint64_t>();
}

Status write_small_file(const std::filesystem::path& dir, const char* name, Bytes text) {
  tools::DurableOutput file = restore_output(dir, name);
  if (Status s = file.open(); !s.ok()) return s;
  if (Status s = file.write(text); !s.ok()) return s;
  return file.commit(/*replace=*/true);
}

}  // namespace

IdentityFile identity_in(const std::filesystem::path& data_dir) {
  const Result<std::optional<IdentityFile>> found = read_identity(data_dir);
  return found ? found->value_or(IdentityFile()) : IdentityFile();
}

tools::DurableOutput restore_output(const std::filesystem::path& dir, const char* name) {
  const std::string path = (dir / name).string();
  if (dir.parent_path().filename() != layout::kRestores) return {path, path + ".tmp"};
  return {path, path + ".tmp", disk_reserve_of(node_of(dir))};
}

bool is_data_dir_used(const std::filesystem::path& dir) {
  std::error_code ignored;  // check_data_dir() reports an unreadable directory
  return exists(dir / layout::kIdentity, ignored) ||
         exists(dir / layout::kRestoreSnapshot, ignored);
}

Status check_data_dir(const Options& options) {
  const std::filesystem::path dir = options.data_dir;
  std::error_code error;
  if (!exists(dir, error) && !error) return Status();
  if (options.restore.sets_aside) return check_can_empty(dir);
  if (exists(dir / layout::kIdentity, error)) {
    return invalid(dir.string() +
                   " already belongs to a cluster: restore into an empty directory, or pass " +
                   (options.all_keyspaces ? "" : "--as-keyspace NAME or ") + "--set-aside");
  }
  for (std::filesystem::directory_iterator it(dir, error), end; !error && it != end;
       it.increment(error)) {
    const std::string name = it->path().filename().string();
    if (name == layout::kRestoreSnapshot && !options.force) {
      return invalid(it->path().string() +
                     " already exists and is ready to be restored; use --force to replace it");
    }
    if (layout::kind_of(name) != layout::Kind::kOther || name == layout::kNewData) continue;
    // Otherwise the folder is not from this command, which would delete it.
    if (name == layout::kRestores && has_earlier_restore(dir)) continue;
    const std::string guard = layout::kEtcdFolder;
    if ((name == guard || name == guard + ".tmp") && it->is_regular_file(error)) continue;
    return invalid(dir.string() + " is not empty (" + escape(name) +
                   "): restore into an empty directory");
  }
  return error ? Status(Code::kIo, dir.string() + ": " + error.message()) : Status();
}

Result<uint64_t> new_revision(const Options& options, uint64_t newest,
                              std::optional<uint64_t> taken_ms) {
  if (options.keep_revisions) return newest;
  const uint64_t gap = options.revision_gap.value_or(wire::kRevisionGap);
  if (newest >= wire::kRestoredRevisionMax || gap > wire::kRestoredRevisionMax - newest) {
    return invalid("--revision-gap " + std::to_string(gap) + " would exceed the maximum revision " +
                   std::to_string(wire::kRestoredRevisionMax) + ": use a smaller gap");
  }
  if (gap < wire::kRevisionGap) return newest + gap;
  return kv::successor_revision(newest + gap, tools::unix_time_ms(), taken_ms);
}

std::string next_step(const Options& options, uint64_t revision, const std::string& for_cluster) {
  const std::string starts = " starts at revision " + std::to_string(revision) + ".\n";
  if (options.as_keyspace.empty()) return "The new cluster" + starts + for_cluster + '\n';
  const std::string node = identity_in(node_of(options.data_dir)).name;
  const std::string arguments =
      options.as_keyspace + " --restore-on " + (node.empty() ? "NODE" : escape(node)) + '\n';
  return "The new keyspace" + starts +
         "If it exists, but has lost all replicas, run: kvstore-client keyspace recover " +
         arguments + "To create it, run: kvstore-client keyspace create " + arguments;
}

std::string key_advice(const Options& options) {
  if (options.key_file.empty()) return "";
  return std::string("The files are encrypted: start the node with encryption.restore_key") +
         (options.allows_plaintext
              ? ".\n"
              : ", and all nodes with encryption.key if the cluster had it.\n");
}

Status take_quota(const wire::SnapshotPair& pair, RestorePlan* plan) {
  if (!plan->settings.empty() || pair.table != kv::kTableSystem || pair.key != kv::kStoreUsageKey)
    return Status();
  const Result<kv::StoreUsage> usage = kv::decode_store_usage(pair.value);
  if (!usage) return usage.status();
  const kv::Namespace& quota = usage->space;
  plan->settings = Json{{"keys_max", quota.keys_max}, {"bytes_max", quota.bytes_max}}.dump();
  return Status();
}

Status check_encryption(const RestorePlan& plan, const std::filesystem::path& dir,
                        const seal::KeyPtr& key, bool is_source_encrypted) {
  if (!key || !is_source_encrypted || plan.allows_plaintext) return Status();
  // A new node has no such file, and makes this check itself.
  const IdentityFile node = identity_in(node_of(dir));
  if (dir.parent_path().filename() != layout::kRestores || !node.id || node.sealed) return Status();
  return invalid(
      "the backup is of an encrypted cluster, but this node stores its data as plaintext: use a "
      "cluster with encryption.key, or pass --allow-plaintext");
}

Status write_plan(const std::filesystem::path& dir, const RestorePlan& plan) {
  const std::string changes = (dir / layout::kRestoreChanges).string();
  if (!plan.changes && ::unlink(changes.c_str()) != 0 && errno != ENOENT)
    return tools::file_error(changes);
  // Any backup may be meant for kvstore-etcd.
  if (Status s = write_small_file(dir, layout::kEtcdFolder, layout::kEtcdGuardText); !s.ok())
    return s;
  return write_small_file(dir, layout::kRestorePlan, plan.encode());
}

Result<std::optional<uint64_t>> place_moment(restore::MomentReader* reader, const seal::KeyPtr& key,
                                             const std::filesystem::path& dir, RestorePlan plan,
                                             bool allows_revoked, Io& io) {
  Progress progress(io, "backup restore");
  std::optional<uint64_t> keys;
  const Status placed = reader->choose([&] {
    const Status made = tools::make_folders(dir);
    return made.ok() ? place_chain(reader, key, dir, plan, allows_revoked, &progress, &keys) : made;
  });
  if (!placed.ok()) return placed;
  progress.finish();
  if (reader->has_revocations())
    io.err << "Access that was revoked after this moment stays revoked: see --allow-revoked.\n";
  return keys;
}

Status place_etcd_state(etcd::State* state, const seal::KeyPtr& key,
                        const std::filesystem::path& dir, uint64_t revision, Io& io) {
  if (Status s = tools::make_folders(dir); !s.ok()) return s;
  tools::DurableOutput file = restore_output(dir, layout::kRestoreSnapshot);
  if (Status s = file.open(); !s.ok()) return s;
  std::optional<seal::FileWriter> encrypter;
  if (key) encrypter.emplace(key);
  Progress progress(io, "snapshot restore", 0, "bytes");
  uint64_t bytes = 0;
  const Result<uint32_t> fingerprint = state->write_snapshot_file([&](Bytes piece) {
    progress.update(bytes += piece.size());
    return file.write(encrypter ? encrypter->feed(piece) : piece);
  });
  Status status = fingerprint.status();
  if (status.ok() && encrypter) status = file.write(encrypter->finish());
  if (!status.ok()) return status;
  // The moment only ranks the members.  A change of users raises the index, but not the revision.
  const uint64_t moment = state->summary().revision + state->summary().applied_index;
  status = write_plan(dir, {.fingerprint = *fingerprint,
                            .revision = revision,
                            .moment_revision = moment,
                            .is_of_etcd = true,
                            .is_of_etcd_member = !state->file().is_snapshot()});
  return status.ok() ? file.commit(/*replace=*/true) : status;
}

}  // namespace kvstore::cli
