#include "runtime/stores/new_stores.hpp"

#include <optional>
#include <vector>

#include <fmt/format.h>

#include "base/log_scope.hpp"
#include "controller/replicas/replica_link.hpp"
#include "data_dir/layout.hpp"
#include "kv/apply/state_machine.hpp"
#include "kv/auth/directory.hpp"
#include "kv/commands/command_codec.hpp"
#include "node/auth/verbs.hpp"
#include "runtime/auth/tokens.hpp"
#include "runtime/stores/replica_files.hpp"
#include "runtime/stores/restore_file.hpp"
#include "runtime/stores/store_opener.hpp"
#include "runtime/stores/stored_log.hpp"

namespace kvstore::node::runtime {
namespace {

Status write_first_entry(const raft::Entry& entry, plugin::LogStore* log) {
  raft::LogWrite first;
  first.hard_state = raft::HardState{entry.id.term, raft::kNoNode, entry.id.index};
  first.entries = {entry};
  return StoredLog(log).write(first, /*syncs=*/true);
}

// Returns the change that makes restored rules as strict as those of a new keyspace.  If it left
// that to the running replica, the keyspace would be open until then.
kv::auth::Change inherit_access(const kv::auth::Rules& rules, const Keyspace& keyspace) {
  if (keyspace.is_born_unified()) return *kv::auth::unifying_change(rules, keyspace.auth_mode, {});
  auth::VerbInputs inputs;
  inputs.is_keyspace = true;
  inputs.secret = secure_random(kv::auth::kSecretBytes);
  inputs.session_secret = secure_random(kv::auth::kSecretBytes);
  inputs.password_hash = keyspace.root_password_hash;
  return auth::first_administrator(rules, inputs, keyspace.auth_mode);
}

// Applies what the first entries of a new keyspace do.
Status adopt_state(const Keyspace& keyspace, uint64_t term, bool is_recovery,
                   plugin::StateStore* state) {
  Result<std::unique_ptr<kv::StateMachine>> opened =
      kv::StateMachine::open(state, kv::kFeatureLevelMax);
  if (!opened) return opened.status();
  kv::StateMachine& machine = **opened;
  std::vector<kv::Command> commands{kv::RaiseLevel{kv::kKeyspacesLevel}, keyspace.quota};
  const bool keeps_rules = is_recovery && machine.rules()->revision() != 0;
  if (!keeps_rules && machine.rules()->mode() < keyspace.auth_mode)
    commands.emplace_back(inherit_access(*machine.rules(), keyspace));
  for (const kv::Command& command : commands) {
    const std::string data = kv::encode_command(command);
    const kv::LogEntry entry{term, machine.applied_index() + 1, kv::LogEntry::Kind::kCommand, data};
    std::vector<kv::CommandResult> results;
    if (Status s = machine.apply({&entry, 1}, &results); !s.ok()) return s;
    if (results.front().code != Code::kOk) return invalid(results.front().message);
  }
  return state->sync().status();
}

Result<RestoreFile> open_backup(const Keyspace& keyspace, const StagedBackup& backup,
                                const RestoreCheck& may_continue) {
  if (backup.survivor) return open_restore_source(backup.folder, backup.survivor, may_continue);
  if (!has_staged_backup(backup.folder)) {
    return invalid(fmt::format(
        "{} has no backup that the server can read: run a restore command with --as-keyspace {}",
        backup.folder, keyspace.name));
  }
  const Result<std::optional<RestoreFile>> found =
      find_restore_file(backup.folder, nullptr, /*bootstrap=*/true, backup.key, may_continue);
  if (!found) return found.status();
  if (!found->has_value()) return invalid(backup.folder + " was emptied meanwhile");
  return **found;
}

Status restore_stores(const Keyspace& keyspace, const StagedBackup& backup, plugin::LogStore* log,
                      plugin::StateStore* state) {
  const Result<RestoreFile> file = open_backup(
      keyspace, backup, [&] { return backup.may_continue(state->disk_bytes_needed()); });
  if (!file) return file.status();
  Status status = restore_state(*file, state, keyspace.founders);
  if (status.ok())
    status = adopt_state(keyspace, file->header.last.term.value, backup.survivor != nullptr, state);
  return status.ok() ? restore_log(state, log) : status;
}

}  // namespace

Status create_stores(const ReplicaOptions& options, const KeyringFile& keys,
                     const Keyspace& keyspace, raft::NodeId replica, const StagedBackup& backup) {
  const LogScope scope(&options.keyspace);
  StoreOpener stores;
  plugin::LogStore log;
  plugin::StateStore state;
  Status status = remove_folder(options.data_dir);
  if (status.ok()) status = stores.claim(options, /*is_fresh=*/true, /*restores=*/false);
  if (status.ok()) status = stores.open(options, keys, &log, &state);
  if (status.ok() && !backup.folder.empty()) {
    stores.upgrade_state(kv::kKeyspacesLevel, &state);
    if (keys.keyring() == nullptr) status = check_may_decrypt(backup.folder, backup.key);
    if (status.ok()) status = restore_stores(keyspace, backup, &log, &state);
    // A backup that is unusable or too large must not stop the node, or hold up other keyspaces.
    if (!status.ok() && status.code() != Code::kCancelled) status = invalid(status.message());
  } else if (const std::optional<raft::Entry> entry = first_entry(keyspace, replica);
             status.ok() && entry) {
    status = write_first_entry(*entry, &log);
  }
  state.close();
  log.close();
  if (status.code() != Code::kInvalid) return status;
  const Status removed = remove_folder(options.data_dir);
  return removed.ok() ? status : removed;
}

}  // namespace kvstore::node::runtime
