// The names in a data directory.  README.md describes their content.  No other file spells them.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.hpp"

namespace kvstore::layout {

// ---- The node

inline constexpr const char* kIdentity = "node.json";
inline constexpr const char* kLock = "LOCK";
inline constexpr const char* kKeyring = "keyring";
inline constexpr const char* kHistory = "HISTORY";
inline constexpr const char* kBallast = "ballast";
// {"format": 1, "reserve_bytes": N, "old_bytes": {FOLDER: N}}.  The folders are relative to the
// data directory.  The file is only a hint, so it is not synced, and readers ignore a damaged one.
inline constexpr const char* kDiskHints = "disk.json";
inline constexpr const char* kIssuerKeysPrefix = "issuer-";  // see host/issuers/README.md
inline constexpr const char* kHostingRecord = "keyspaces";
inline constexpr const char* kSpareSuffix = ".spare";  // see node_files.hpp
inline constexpr const char* kReplicas = "replicas";
inline constexpr const char* kJournal = "journal";
// The released manual had operators create this file.  A start refuses it, and names the command.
inline constexpr const char* kSalvageRequest = "SALVAGE";

// ---- A replica.  The folder of `default` is the data directory itself.

inline constexpr const char* kLog = "log";
inline constexpr const char* kState = "state";
inline constexpr const char* kEngineMark = "ENGINE";  // in kLog, kState and kJournal
inline constexpr const char* kHoldings = "acknowledged.json";
inline constexpr const char* kGroup = "GROUP";  // except for `default`
inline constexpr const char* kCatchingUp = "CATCHING_UP";
inline constexpr const char* kSuspect = "SUSPECT";
inline constexpr const char* kRepair = "REPAIR";
inline constexpr const char* kDamaged = "DAMAGED";

// ---- A conversion, in the folder of each replica

inline constexpr const char* kConverting = "converting";
inline constexpr const char* kVerified = "VERIFIED";  // in kConverting

// ---- A repair

inline constexpr const char* kStandIn = "stand-in";
inline constexpr const char* kDamagedStores = "set-aside";
inline constexpr const char* kNewJournal = "journal.new";
inline constexpr const char* kOldJournal = "journal.replaced";

// ---- A restore

inline constexpr const char* kRestoreSnapshot = "restore.snapshot";
inline constexpr const char* kRestorePlan = "restore.json";        // see restore_plan.hpp
inline constexpr const char* kRestoreChanges = "restore.changes";  // see wire/replay_file.hpp
inline constexpr const char* kRestoreVoters = "restore.voters";
// The files for a keyspace other than `default` go into a subfolder with its name.
inline constexpr const char* kRestores = "restores";

// ---- Former content

inline constexpr const char* kOldDataPrefix = "old-data-";      // with a number from 1
inline constexpr const char* kPartialOldData = "old-data.tmp";  // until it has all files
inline constexpr const char* kNewData = "new-data.tmp";         // a restore, before the move

// ---- etcd

// etcd needs a folder of this name, so a file with kEtcdGuardText keeps it out.
inline constexpr const char* kEtcdFolder = "member";
inline constexpr const char* kEtcdSnapshots = "member/snap";
inline constexpr const char* kEtcdLog = "member/wal";
inline constexpr const char* kEtcdDatabase = "member/snap/db";
inline constexpr const char* kEtcdGuardText =
    "This directory belongs to kvstore. etcd cannot read it, and would start without any keys.\n"
    "This file prevents that, so keep it. To return to etcd, see 'In place' or 'The way back' in "
    "docs/operate/from-etcd.md.\n";

enum class Kind : uint8_t {
  kInert,    // a directory with only such entries counts as empty
  kRestore,  // a file that a restore command writes, or its temporary form
  kOther,
};
Kind kind_of(std::string_view name);

inline std::string path(const std::string& folder, std::string_view name) {
  return folder + '/' + std::string(name);
}
// Also returns false if the folder cannot be read.
bool has(const std::string& folder, std::string_view name);
// Returns true only if the entry certainly does not exist.
bool lacks(const std::string& folder, std::string_view name);

// Returns the folder for the backup of a keyspace other than `default`.
std::string restore_folder(const std::string& data_dir, std::string_view keyspace);
// Returns the first folder for former content that does not exist yet.
std::string next_old_data_folder(const std::string& data_dir);

// The folder of a replica of a keyspace other than `default`.
struct ReplicaFolder {
  std::string keyspace;
  uint64_t id = 0;  // later replicas have higher ids
  std::string path;
};
std::string replica_folder(const std::string& data_dir, std::string_view keyspace, uint64_t id);
// Omits the names that replica_folder() does not make.
Result<std::vector<ReplicaFolder>> list_replicas(const std::string& data_dir);

}  // namespace kvstore::layout
