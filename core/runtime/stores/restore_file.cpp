#include "runtime/stores/restore_file.hpp"

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <list>
#include <sstream>

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include "base/log.hpp"
#include "data_dir/durable_file.hpp"
#include "data_dir/layout.hpp"
#include "kv/auth/rules.hpp"
#include "kv/mirror/state.hpp"
#include "kv/records/catalog_record.hpp"
#include "kv/records/renewal_table.hpp"
#include "kv/records/system_records.hpp"
#include "kv/successor.hpp"
#include "migration/format1.hpp"
#include "runtime/auth/tokens.hpp"
#include "runtime/stores/restore_catalog.hpp"
#include "runtime/stores/restore_pairs.hpp"
#include "runtime/stores/state_migration.hpp"
#include "seal/sealed_file.hpp"
#include "wire/replay_file.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr size_t kPieceBytes = 256 << 10;
constexpr std::chrono::seconds kReplayReportInterval{2};

// The directory is not the data directory if the file is for a keyspace of a running cluster.
std::string restore_again(const std::string& path) {
  return fmt::format("empty {} and run the restore command again", path.substr(0, path.rfind('/')));
}

// Adds the file name and the remedy to an error.
Status with_path(const std::string& path, const Status& why) {
  if (why.code() != Code::kCorrupt && why.code() != Code::kUnsupported) return why;
  // Not kCorrupt, because this node's own data is intact.
  return invalid(
      fmt::format("{} cannot be restored: {}; {}", path, why.message(), restore_again(path)));
}

Status with_path(const RestoreFile& file, const Status& why) {
  return file.source ? why : with_path(file.path, why);
}

// Passes the plaintext of a file to `sink`, until the file ends or the sink fails.
Status read_plaintext(const std::string& path, const seal::KeyPtr& key,
                      seal::FileReader::Sink sink) {
  const sdk::Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (file.get() < 0) return io_error("cannot read", path);
  seal::FileReader decrypter(key, "encryption.restore_key");
  bool is_sinks_error = false;
  const auto feed = [&](Bytes plaintext) {
    Status fed = sink(plaintext);
    is_sinks_error = !fed.ok();
    return fed;
  };
  std::string piece(kPieceBytes, '\0');
  while (true) {
    const ssize_t n = ::read(file.get(), piece.data(), piece.size());
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) return io_error("cannot read", path);
    const Bytes got = Bytes(piece).substr(0, static_cast<size_t>(n));
    const Status taken = n == 0 ? decrypter.finish(feed) : decrypter.feed(got, feed);
    if (taken.code() == Code::kInvalid && !is_sinks_error) {
      return invalid(path + ": " + taken.message());
    }
    if (!taken.ok() || n == 0) return with_path(path, taken);
  }
}

// Feeds the whole file to the reader, or only the header if `whole` is false.
Status read_file(const RestoreFile& file, bool whole, wire::SnapshotFileReader* reader) {
  const auto feed = [&](Bytes plaintext) {
    Status fed = file.may_continue();
    if (fed.ok()) fed = reader->feed(plaintext);
    return fed.ok() && !whole && reader->header() != nullptr ? Status(Code::kEnd, "") : fed;
  };
  const Status read = file.source ? file.source(feed) : read_plaintext(file.path, file.key, feed);
  if (read.code() == Code::kEnd && !whole) return Status();
  return read.ok() ? with_path(file, reader->finish()) : read;
}

// Returns the names of all files of a restore.
Result<std::vector<std::string>> restore_file_names(const std::string& data_dir) {
  std::vector<std::string> names;
  std::error_code error;
  for (std::filesystem::directory_iterator it(data_dir, error), end; !error && it != end;
       it.increment(error)) {
    std::string name = it->path().filename().string();
    if (layout::kind_of(name) == layout::Kind::kRestore || name == layout::kRestoreVoters)
      names.push_back(std::move(name));
  }
  if (error) return Status(Code::kIo, fmt::format("cannot read {}: {}", data_dir, error.message()));
  return names;
}

bool is_present(const std::string& data_dir, const char* name) {
  return !layout::lacks(data_dir, name);
}

// Handles a directory without a snapshot file. Other files are left from step 0 or step 6.
Status check_leftovers(const std::string& data_dir, bool first_start) {
  const Result<std::vector<std::string>> names = restore_file_names(data_dir);
  if (!names || names->empty()) return names.status();
  if (!first_start) return remove_restore_file(data_dir);
  return invalid(
      fmt::format("{}/{} is left from a restore command that did not finish: run the "
                  "command again, or empty the directory",
                  data_dir, names->front()));
}

// For the questions that may come before a plan is checked.  An unreadable plan has no options.
RestorePlan plan_or_defaults(const std::string& folder) {
  const Result<RestorePlan> plan = RestorePlan::read(folder);
  return plan ? *plan : RestorePlan();
}

// Sets the plan and the revision from restore.json.
Status read_plan(const std::string& data_dir, RestoreFile* file) {
  const uint64_t saved = file->header.revision;
  file->revision = saved + wire::kRevisionGap;
  const bool has_changes = is_present(data_dir, layout::kRestoreChanges);
  if (!has_changes && !is_present(data_dir, layout::kRestorePlan)) return Status();
  const Result<RestorePlan> plan = RestorePlan::read(data_dir);
  if (plan.status().code() == Code::kIncompatible) return plan.status();
  if (!plan || plan->changes.has_value() != has_changes || plan->fingerprint != file->fingerprint ||
      plan->revision < saved || plan->revision > std::max(saved, kv::kBumpRevisionMax)) {
    const std::string path = layout::path(data_dir, layout::kRestorePlan);
    return invalid(
        fmt::format("{} does not belong to {}: {}", path, file->path, restore_again(path)));
  }
  file->revision = plan->revision;
  file->plan = *plan;
  return Status();
}

Status read_voters(const std::string& data_dir, RestoreFile* file) {
  const std::string path = layout::path(data_dir, layout::kRestoreVoters);
  const Result<std::string> text = read_whole_file(path);
  if (!text) return text.status();
  Result<raft::Configuration> voters = raft::Configuration::decode(*text);
  if (!voters) return with_path(path, voters.status());
  file->voters = std::move(*voters);
  return Status();
}

// Replays the changes, raises the revision and syncs the state.
Status replay_changes(const RestoreFile& file, plugin::StateStore* state) {
  using Clock = std::chrono::steady_clock;
  const RestorePlan::Changes& changes = *file.plan.changes;
  const std::string path =
      std::filesystem::path(file.path).replace_filename(layout::kRestoreChanges);
  Result<kv::Replayer> replayer =
      kv::Replayer::open(state, {}, secure_random(kv::auth::kSecretBytes));
  if (!replayer) return with_path(file.path, replayer.status());
  wire::ReplayFileReader reader(&*replayer);
  Clock::time_point next_report;
  const auto feed = [&](Bytes plaintext) {
    if (Clock::now() >= next_report) {
      next_report = Clock::now() + kReplayReportInterval;
      KVS_LOG(kInfo, "restore", "replaying changes: at revision {} of {}", replayer->revision(),
              changes.last_revision);
    }
    if (Status s = file.may_continue(); !s.ok()) return s;
    return reader.feed(plaintext);
  };
  if (Status s = read_plaintext(path, file.key, feed); !s.ok()) return s;
  const Status finished = reader.checksum() == changes.checksum ? replayer->finish(file.revision)
                                                                : corrupt("wrong checksum");
  return finished.ok() ? state->sync().status() : with_path(path, finished);
}

// Returns the machine record with its revision raised, as BumpRevision would do.
Result<std::string> bump_machine(Bytes encoded, uint64_t revision) {
  Result<kv::MachineRecord> machine = kv::decode_machine(encoded);
  if (!machine) return machine.status();
  if (revision > machine->revision) {
    machine->revision = revision;
    machine->compact(revision, /*watchable=*/false);
  }
  return kv::encode_machine(*machine);
}

bool is_omitted(const RestoreFile& file, const wire::SnapshotPair& pair) {
  if (pair.table != kv::kTableSystem) return false;
  const kv::SystemRecord* record = kv::find_system_record(pair.key);
  if (record != nullptr && record->in_restore == kv::Fate::kDropped) return true;
  return file.plan.drops_users && pair.key.starts_with(kv::auth::kPrefix);
}

// Makes the state of a unified keyspace that of `default`.  Its root has logged in as a cluster
// user, and so needs a password.  The replayed changes may be the ones that unify it.
Status leave_cluster(plugin::StateStore* state, const std::string& root_password_hash) {
  Result<std::unique_ptr<kv::View>> view = state->open_view();
  if (!view) return view.status();
  const Result<kv::auth::RulesPtr> rules = kv::auth::Rules::load(view->get());
  if (!rules || !(*rules)->is_unified()) return rules.status();
  const Result<kv::AppliedMark> mark = (*view)->applied();
  if (!mark) return mark.status();
  std::vector<kv::WriteOp> ops;
  const auto put = [&ops](const auto& record) {
    auto [key, value] = kv::auth::encode(record);
    ops.push_back({kv::WriteOp::Kind::kPut, kv::kTableSystem, std::move(key), std::move(value)});
  };
  kv::auth::Settings settings = (*rules)->settings();
  settings.scope = kv::auth::Scope::kSeparate;  // a later restore must not revive the password
  put(settings);
  if (const kv::auth::User* old = (*rules)->user(kv::auth::kRootName)) {
    kv::auth::User root = *old;
    if (root.password_hash.empty()) root.password_hash = root_password_hash;
    put(root);
  }
  if (Status s = state->write(ops, *mark); !s.ok()) return s;
  return state->sync().status();
}

// Writes the pairs to the plugin. Draws a new session secret. Raises the revision, unless changes
// must be replayed first.
Status put_renewed(plugin::Restore* restore, const RestoreFile& file,
                   std::span<const wire::SnapshotPair> pairs) {
  const uint64_t revision = file.plan.changes ? file.header.revision : file.revision;
  std::vector<wire::SnapshotPair> changed(pairs.begin(), pairs.end());
  std::erase_if(changed, [&](const wire::SnapshotPair& pair) { return is_omitted(file, pair); });
  std::list<std::string> values;
  for (wire::SnapshotPair& pair : changed) {
    const bool is_machine = pair.key == kv::kMachineKey;
    if (pair.table != kv::kTableSystem || (!is_machine && pair.key != kv::auth::kSettingsKey))
      continue;
    if (is_machine && migration::is_format1_machine(pair.value)) continue;  // after its conversion
    const Result<std::string> value =
        is_machine
            ? bump_machine(pair.value, revision)
            : kv::auth::with_session_secret(pair.value, secure_random(kv::auth::kSecretBytes));
    if (!value) return value.status();
    pair.value = values.emplace_back(*value);
  }
  return put_pairs(restore, changed);
}

// The system records of a snapshot that a restore needs at its end.  Empty: it has none.
struct SavedRecords {
  std::string machine, mirror, lineage;

  void take(const wire::SnapshotPair& pair) {
    if (pair.table != kv::kTableSystem) return;
    if (pair.key == kv::kMachineKey) machine = pair.value;
    if (pair.key == kv::kMirrorKey) mirror = pair.value;
    if (pair.key == kv::kLineageKey) lineage = pair.value;
  }
};

// Adds a timeline for the restore.  Versions below kLineageLevel ignore the record.
Status put_lineage(plugin::Restore* restore, const RestoreFile& file, const SavedRecords& saved) {
  if (saved.machine.empty() || migration::is_format1_machine(saved.machine)) return Status();
  Result<kv::MirrorState> state = kv::decode_mirror_state(saved.mirror, saved.lineage);
  if (!state) return with_path(file, state.status());
  const std::string record = kv::encode_lineages(kv::restored_mirror_state(
      std::move(*state), cluster_id_text(file.header.cluster),
      file.plan.changes ? file.plan.changes->last_revision : file.header.revision, file.revision));
  const wire::SnapshotPair pair{kv::kTableSystem, kv::kLineageKey, record};
  return put_pairs(restore, {&pair, 1});
}

// How much of a waiting restore to check.  Each includes the ones before it.
enum class Depth : uint8_t { kHeader, kPlan, kContent };

// Fills `file` from its source, or from the files in `folder`.  It must already have the key.
Status read_restore(const std::string& folder, Depth depth, RestoreFile* file) {
  file->path = layout::path(folder, layout::kRestoreSnapshot);
  wire::SnapshotFileReader reader;
  if (Status s = read_file(*file, depth == Depth::kContent, &reader); !s.ok()) return s;
  file->header = *reader.header();
  file->fingerprint = reader.fingerprint();
  if (depth == Depth::kHeader) return Status();
  if (Status s = reader.check_feature_level(); !s.ok()) return with_path(file->path, s);
  return read_plan(folder, file);
}

Result<wire::SnapshotFileHeader> read_restore_header(const ProcessOptions& options) {
  RestoreFile file;
  file.key = options.master_keys.restore_key;
  if (Status s = read_restore(options.replica.data_dir, Depth::kHeader, &file); !s.ok()) return s;
  return file.header;
}

// See check_may_decrypt().
Status check_plaintext(const std::string& folder, const RestoreFile& file) {
  if (!file.key || !file.header.is_node_encrypted || file.plan.allows_plaintext) return Status();
  return invalid(fmt::format(
      "the backup in {} is of an encrypted cluster, but this node would store its values as "
      "plaintext: set encryption.key on all nodes, or run the restore command again with --force "
      "--allow-plaintext",
      folder));
}

bool is_first_member(const ProcessOptions& options) {
  return options.cluster.initial_members.front().name == options.name;
}

// Each member of etcd has its own database, and the first one may have been behind.
bool has_precedence(const ProcessOptions& options, const RestorePlan& plan) {
  return is_first_member(options) && !plan.is_of_etcd_member;
}

// Returns the moment that this node announces.  The first member announces none if the operator
// restored it by hand or chose the moment, because they may want an old one.
Result<wire::BackupMoment> read_moment(const ProcessOptions& options) {
  if (!is_present(options.replica.data_dir, layout::kRestorePlan)) return wire::BackupMoment();
  const Result<RestorePlan> plan = RestorePlan::read(options.replica.data_dir);
  if (plan.status().code() == Code::kIncompatible) return plan.status();
  if (!plan) {
    const std::string path = layout::path(options.replica.data_dir, layout::kRestorePlan);
    return invalid(fmt::format("{} cannot be read: {}", path, restore_again(path)));
  }
  if (has_precedence(options, *plan) && (!plan->if_new || plan->is_chosen))
    return wire::BackupMoment();
  // The plans of earlier releases have no moment.
  const uint64_t revision =
      std::max(plan->moment_revision, plan->changes.value_or(RestorePlan::Changes()).last_revision);
  if (revision != 0) return wire::BackupMoment{revision, plan->moment_time_ms};
  const Result<wire::SnapshotFileHeader> header = read_restore_header(options);
  if (header) return wire::BackupMoment{header->revision, header->created_ms};
  KVS_LOG(kWarn, "restore", "this node's backup cannot be compared with those of the others: {}",
          header.status().message());
  return wire::BackupMoment();
}

Status holds_data(const std::string& what) {
  return {Code::kInvalid,
          fmt::format("the {} already contains data that is not from an earlier attempt to restore "
                      "this file: restore into an empty data directory",
                      what)};
}

}  // namespace

Result<kv::AppliedMark> applied_mark(plugin::StateStore* state) {
  Result<std::unique_ptr<kv::View>> view = state->open_view();
  if (!view) return view.status();
  return (*view)->applied();
}

bool awaits_restore_voters(const std::string& data_dir) {
  return is_present(data_dir, layout::kRestoreSnapshot) &&
         !is_present(data_dir, layout::kRestoreVoters);
}

Status save_restore_voters(const std::string& data_dir, const raft::Configuration& voters) {
  return write_durable_file(data_dir, layout::kRestoreVoters, voters.encode());
}

Status defer_restore(ProcessOptions* options) {
  options->cluster.restore_cluster = [options](const raft::Configuration& voters) {
    Status saved = save_restore_voters(options->replica.data_dir, voters);
    if (saved.ok()) options->on_restart_needed();
    return saved;
  };
  const Result<wire::BackupMoment> moment = read_moment(*options);
  if (!moment) return moment.status();
  options->cluster.backup = *moment;
  // The other members need a key only if they turn out to have the newest backup.
  return is_first_member(*options) ? read_restore_header(*options).status() : Status();
}

Status check_may_join(const ProcessOptions& options, const wire::ClusterId& cluster) {
  const RestorePlan plan = plan_or_defaults(options.replica.data_dir);
  if (plan.if_new) return Status();
  if (!has_precedence(options, plan)) {
    const Result<wire::SnapshotFileHeader> header = read_restore_header(options);
    if (!header || header->cluster != cluster) return Status();
  }
  return invalid(
      fmt::format("the backup in {0} was not restored, because other nodes still run cluster {1}: "
                  "to restore it, stop them and empty their data directories; to join them "
                  "instead, empty {0}",
                  options.replica.data_dir, cluster_id_text(cluster)));
}

bool has_staged_backup(const std::string& folder) {
  return ::access(layout::path(folder, layout::kRestoreSnapshot).c_str(), R_OK) == 0;
}

BackupReport describe_backup(const std::string& folder, const seal::KeyPtr& key, bool encrypts) {
  const auto may_block = [&](const char* name) {
    std::error_code ignored;
    return std::filesystem::is_other(layout::path(folder, name), ignored);
  };
  if (!has_staged_backup(folder)) return {};
  if (may_block(layout::kRestorePlan)) return {.exists = true};
  RestoreFile file;
  file.key = key;
  const bool is_pipe = may_block(layout::kRestoreSnapshot);
  Status usable = is_pipe ? Status() : read_restore(folder, Depth::kPlan, &file);
  // A keyspace gets its settings even if its first backup is unusable.
  if (is_pipe || !usable.ok()) file.plan = plan_or_defaults(folder);
  if (usable.ok() && !encrypts) usable = check_plaintext(folder, file);
  const RestorePlan& plan = file.plan;
  return {true, plan.settings.empty() ? "{}" : plan.settings, usable.message(),
          plan.moment_time_ms != 0 ? plan.moment_time_ms : file.header.created_ms};
}

Status check_may_decrypt(const std::string& folder, const seal::KeyPtr& key) {
  RestoreFile file;
  file.key = key;
  if (!key || !read_restore(folder, Depth::kHeader, &file).ok()) return Status();
  file.plan = plan_or_defaults(folder);
  return check_plaintext(folder, file);
}

Status check_restore_keys(const ProcessOptions& options) {
  if (!is_present(options.replica.data_dir, layout::kRestoreSnapshot)) return Status();
  const MasterKeys& keys = options.master_keys;
  if (Status s =
          keys.key ? Status() : check_may_decrypt(options.replica.data_dir, keys.restore_key);
      !s.ok())
    return s;
  const bool restores = options.cluster.initial_members.empty() || is_first_member(options);
  return restores ? read_restore_header(options).status() : Status();
}

bool is_restore_of_etcd(const std::string& folder) {
  return plan_or_defaults(folder).is_of_etcd;
}

Result<std::optional<RestoreFile>> find_restore_file(const std::string& data_dir,
                                                     const IdentityFile* known, bool bootstrap,
                                                     seal::KeyPtr key, RestoreCheck may_continue) {
  if (!is_present(data_dir, layout::kRestoreSnapshot)) {
    if (Status s = check_leftovers(data_dir, known == nullptr); !s.ok()) return s;
    return std::optional<RestoreFile>();
  }
  RestoreFile found;
  found.key = std::move(key);
  found.may_continue = std::move(may_continue);
  const bool has_voters = known != nullptr && is_present(data_dir, layout::kRestoreVoters);
  const bool creates = has_voters ? !known->restored_file : known == nullptr && bootstrap;
  const Status read = read_restore(data_dir, creates ? Depth::kContent : Depth::kHeader, &found);
  if (!creates && known != nullptr) {
    const bool used = read.ok() && known->restored_file == found.fingerprint;
    if (!used) {
      return Status(Code::kInvalid,
                    fmt::format("{} is waiting to be restored, but {} already belongs to a "
                                "cluster: remove the file, or restore into an empty data directory",
                                found.path, data_dir));
    }
    if (Status s = remove_restore_file(data_dir); !s.ok()) return s;
    return std::optional<RestoreFile>();
  }
  if (!creates) {
    return Status(Code::kInvalid,
                  fmt::format("{} is waiting to be restored: start with --bootstrap or "
                              "--initial-members to create a new cluster from it, or empty the "
                              "directory; kvstore-etcd needs --initial-cluster-state new",
                              found.path));
  }
  if (!read.ok()) return read;
  if (Status s = has_voters ? read_voters(data_dir, &found) : Status(); !s.ok()) return s;
  return std::optional<RestoreFile>(std::move(found));
}

Result<RestoreFile> open_restore_source(std::string name, SnapshotSource source,
                                        RestoreCheck may_continue) {
  RestoreFile file;
  file.may_continue = std::move(may_continue);
  file.source = std::move(source);
  if (Status s = read_restore(name, Depth::kHeader, &file); !s.ok()) return s;
  file.path = std::move(name);
  // The source has written its header just now.
  file.revision = kv::recovered_revision(file.header.revision, file.header.created_ms);
  return file;
}

Status check_restorable(const RestoreFile& file, const plugin::LogStore& log,
                        plugin::StateStore* state) {
  const raft::LogId last = file.header.last;
  const auto is_foreign = [&](uint64_t term, uint64_t index) {
    const bool is_reached =
        file.plan.changes ? index >= last.index.value : index == last.index.value;
    return index != 0 && !(term == last.term.value && is_reached);
  };
  const Result<kv::AppliedMark> mark = applied_mark(state);
  if (!mark) return mark.status();
  if (is_foreign(mark->term, mark->index)) return holds_data("state");
  Result<kvs_log_state> found = log.state();
  if (!found) return found.status();
  const bool empty = found->last.index == found->base.index;
  if (!empty || is_foreign(found->base.term, found->base.index)) return holds_data("log");
  return Status();
}

Status restore_state(const RestoreFile& file, plugin::StateStore* state,
                     const raft::Configuration& configuration, Bytes catalog) {
  Result<plugin::Restore> restore = state->restore();
  if (!restore) return restore.status();
  SavedRecords saved;
  wire::SnapshotFileReader reader([&](std::span<const wire::SnapshotPair> pairs) {
    for (const wire::SnapshotPair& pair : pairs) saved.take(pair);
    return put_renewed(&*restore, file, pairs);
  });
  if (Status s = read_file(file, /*whole=*/true, &reader); !s.ok()) return s;
  if (reader.fingerprint() != file.fingerprint) {
    return {Code::kInvalid, file.path + " was replaced while it was being read: restart the node"};
  }
  if (Status s = put_lineage(&*restore, file, saved); !s.ok()) return s;
  if (!catalog.empty()) {
    const wire::SnapshotPair pair{kv::kTableSystem, kv::kCatalogKey, catalog};
    if (Status s = put_pairs(&*restore, {&pair, 1}); !s.ok()) return s;
  }
  if (saved.machine.empty() && file.header.revision == 0) {  // a store that was never written
    const std::string machine = kv::encode_machine({});
    const wire::SnapshotPair pair{kv::kTableSystem, kv::kMachineKey, machine};
    if (Status s = put_renewed(&*restore, file, {&pair, 1}); !s.ok()) return s;
  }
  const kvs_log_id at{file.header.last.term.value, file.header.last.index.value};
  if (Status s = restore->commit({at.term, at.index, configuration.encode()}); !s.ok()) return s;
  const Status migrated = migrate_state(state, [&](plugin::Restore* to, auto pairs) {
    if (Status s = file.may_continue(); !s.ok()) return s;
    return put_renewed(to, file, pairs);
  });
  if (!migrated.ok()) return with_path(file, migrated);
  KVS_LOG(kInfo, "restore", "restored state from {}: index={} revision={} keys={}", file.path,
          at.index, file.header.revision, reader.keys());
  return file.plan.changes ? replay_changes(file, state) : Status();
}

Status restore_log(plugin::StateStore* state, plugin::LogStore* log) {
  const Result<kv::AppliedMark> mark = applied_mark(state);
  if (!mark) return mark.status();
  const kvs_log_id base{mark->term, mark->index};
  if (Status s = log->reset(base); !s.ok()) return s;
  const kvs_hard_state hard{base.term, 0, base.index};
  return log->write(KVS_LOG_SET_HARD_STATE | KVS_LOG_SYNC, hard, 0, {});
}

Status restore_cluster(const std::string& data_dir, const RestoreFile& file, const MemberInfo& self,
                       IdentityFile* identity, plugin::LogStore* log, plugin::StateStore* state) {
  if (Status s = check_restorable(file, *log, state); !s.ok()) return s;
  const raft::Configuration voters = file.voters.value_or(Membership::bootstrap(self));
  const wire::ClusterId cluster = make_cluster_id();
  const Result<std::string> catalog =
      restored_catalog(file.plan.keyspaces.value_or(std::vector<std::string>()), data_dir, cluster,
                       voters, self.name);
  if (!catalog) return with_path(file, catalog.status());
  if (Status s = restore_state(file, state, voters, *catalog); !s.ok()) return s;
  if (file.root_password_hash) {
    if (Status s = leave_cluster(state, *file.root_password_hash); !s.ok()) return s;
  }
  if (Status s = restore_log(state, log); !s.ok()) return s;
  identity->cluster = cluster;
  identity->restored_file = file.fingerprint;
  if (Status s = write_identity(data_dir, *identity); !s.ok()) return s;
  KVS_LOG(kInfo, "server", "new cluster={} from a snapshot of cluster={}: revision={} raised to {}",
          cluster_id_text(identity->cluster), cluster_id_text(file.header.cluster),
          file.plan.changes ? file.plan.changes->last_revision : file.header.revision,
          file.revision);
  return remove_restore_file(data_dir);
}

Status remove_restore_file(const std::string& data_dir) {
  if (Status s = remove_durable_file(data_dir, layout::kRestoreSnapshot); !s.ok()) return s;
  const Result<std::vector<std::string>> names = restore_file_names(data_dir);
  if (!names) return names.status();
  for (const std::string& name : *names) {
    if (Status s = remove_durable_file(data_dir, name); !s.ok()) return s;
  }
  return Status();
}

void discard_restore_file(const std::string& data_dir) {
  std::error_code ignored;  // what remains is never used without --restore-on
  if (plan_or_defaults(data_dir).keyspaces)
    std::filesystem::remove_all(layout::path(data_dir, layout::kRestores), ignored);
  const Status removed = remove_restore_file(data_dir);
  KVS_LOG(kWarn, "restore", "the backup in {} is not used, because this node joined a cluster: {}",
          data_dir, removed.ok() ? "removed it" : removed.message());
}

}  // namespace kvstore::node::runtime
