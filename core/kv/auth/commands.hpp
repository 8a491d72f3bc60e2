// The parts of access control that are written to the log.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvstore::kv::auth {

enum class Mode : uint8_t {
  kOff = 0,
  kObserve = 1,  // requests are checked, but none is refused
  kOn = 2,
};

// The result of authentication: who sent a request, and with which credential.  It travels with the
// request, so that other nodes can tell whether the credential has been revoked since.
struct Caller {
  uint64_t user = 0;                   // see ids.hpp; 0: anonymous
  uint32_t generation = 0;             // for a session or a password: User::generation; otherwise 0
  uint64_t service_key = 0;            // ServiceKey::id, if one was used; otherwise 0
  uint64_t rules_stamp = 0;            // Rules::stamp() when the request was allowed; 0: none
  std::vector<uint64_t> matched = {};  // for a subject: the users whose claims its token has
  bool operator==(const Caller&) const = default;
};

// A key and a value in kTableSystem.
using Record = std::pair<std::string, std::string>;

// Replaces records if the rules are at `base_revision`.  `puts` always has the settings, with the
// next revision.
struct Change {
  uint64_t base_revision = 0;
  std::vector<Record> puts;
  std::vector<std::string> deletes;
  bool operator==(const Change&) const = default;
};

// How far a keyspace has followed `default`.
struct DirectoryState {
  uint64_t changes = 0;    // increases by 1 with each DirectoryChange
  uint64_t version = 0;    // it has no record that is older than this revision of those rules
  Mode mode = Mode::kOff;  // of the cluster
  uint64_t first_id = 0;   // cluster_id_of() the number 0; 0: the users are not listed
  bool operator==(const DirectoryState&) const = default;
};

// Changes the directory if the rules are at `base_stamp`.  Only the leader proposes it.
struct DirectoryChange {
  uint64_t base_stamp = 0;
  DirectoryState state;
  // The keys lack kDirectoryPrefix.
  std::vector<Record> puts = {};
  std::vector<std::string> deletes = {};
  std::optional<Change> rules = {};  // takes effect with it
  bool operator==(const DirectoryChange&) const = default;
};

}  // namespace kvstore::kv::auth
