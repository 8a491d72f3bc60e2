// Names the keyspaces that a snapshot of `default` lacks.
#pragma once

#include <string>

#include <kvstore/client/client.hpp>

namespace kvstore::backup {

inline constexpr const char* kUnnamedKeyspaces = "any other keyspace";

// Returns a text such as "'events', 'jobs'", or "" if there are none.  Needs a leader.
inline std::string omitted_keyspaces(client::Client& client) {
  const auto list = client.list_keyspaces();
  if (!list) return kUnnamedKeyspaces;
  std::string names;
  for (const client::Keyspace& keyspace : list->keyspaces) {
    if (keyspace.name != "default") names += (names.empty() ? "'" : ", '") + keyspace.name + "'";
  }
  return names;
}

}  // namespace kvstore::backup
