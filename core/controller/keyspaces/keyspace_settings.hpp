// The settings of a keyspace in the JSON of the verbs: its quota and the retention of its history.
#pragma once

#include <cstdint>
#include <optional>

#include "controller/keyspaces/catalog.hpp"
#include "node/auth/documents.hpp"

namespace kvstore::node {

// The settings that one request gives.
class KeyspaceSettings {
 public:
  // Reports errors to `arguments`.
  explicit KeyspaceSettings(Arguments* arguments);

  bool has_any() const {
    return keys_max_ || bytes_max_ || keep_ || keep_revisions_ || keep_ms_ || history_bytes_max_;
  }
  // Changes the settings that were given.  INVALID if they do not fit the others.
  Status apply(Keyspace* keyspace) const;

 private:
  std::optional<uint64_t> keys_max_, bytes_max_;
  std::optional<std::string> keep_;
  std::optional<uint64_t> keep_revisions_, keep_ms_, history_bytes_max_;
};

void describe_settings(const Keyspace& keyspace, auth::Document* out);

}  // namespace kvstore::node
