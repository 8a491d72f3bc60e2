// The arguments of the audit command.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace kvstore::cli {

// A record is shown if it meets all conditions that are set.
struct AuditFilter {
  std::vector<std::string> files;
  std::optional<uint64_t> revision;
  std::optional<std::string> user;  // empty: anonymous
  std::optional<std::string> keyspace;
  std::optional<std::string> key, prefix;
  std::string since, until;  // in the format of the records; `until` is exclusive
  bool denied = false;
};

}  // namespace kvstore::cli
