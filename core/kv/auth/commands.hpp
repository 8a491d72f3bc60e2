// The parts of access control that are written to the log.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace kvstore::kv::auth {

// The result of authentication: who sent a request, and with which credential.  It travels with the
// request, so that other nodes can tell whether the credential has been revoked since.
struct Caller {
  uint64_t user = 0;            // User::number; 0: anonymous
  uint32_t generation = 0;      // for a session or a password: User::generation; otherwise 0
  uint64_t service_key = 0;     // ServiceKey::id, if one was used; otherwise 0
  uint64_t rules_revision = 0;  // the rules under which the request was allowed; 0: none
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

}  // namespace kvstore::kv::auth
