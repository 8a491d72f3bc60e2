// What backup agents and servers agree on.  tools/backup/agent/README.md describes the status key.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "base/bytes.hpp"

namespace kvstore::wire {

// Each agent has a key below this prefix, with a JSON object.
inline constexpr Bytes kBackupStatusPrefix = "_kvstore/backup/";

// By cluster id: the Unix time in ms of the newest backup that a running agent has stored.
using BackupTimes = std::map<std::string, uint64_t>;

}  // namespace kvstore::wire
