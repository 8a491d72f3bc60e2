// The manifest: the keyspaces that a cluster had at one moment.  README.md has the format.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include <kvstore/client/client.hpp>

#include "backup/catalog.hpp"

namespace kvstore::backup {

inline constexpr size_t kManifestBytesMax = 1 << 20;
// The settings of a keyspace that its backups and its standbys keep.
inline constexpr const char* kKeyspaceSettings[] = {"keys_max",        "bytes_max",
                                                    "history_keep",    "history_keep_revisions",
                                                    "history_keep_ms", "history_bytes_max"};

struct ManifestEntry {
  std::string name;
  std::string cluster;   // its id
  std::string settings;  // a JSON object with arguments of the verb keyspace.create
  // The size and the fingerprint of its part of a snapshot file.  0 in a continuous backup,
  // and for a keyspace that could not be saved.
  uint64_t bytes = 0, fingerprint = 0;

  bool operator==(const ManifestEntry&) const = default;
};

// `default` is the first entry.  The names are valid and distinct, so they are safe in paths.
using Manifest = std::vector<ManifestEntry>;

std::string encode_manifest(const Manifest& manifest);
// CORRUPT, or UNSUPPORTED for a newer format.
Result<Manifest> decode_manifest(Bytes text);

// Asks the leader.  `client` must be one of `default`.
client::Result<Manifest> fetch_manifest(client::Client& client);
// Returns the keyspaces in the status of a node of `default` that has no leader, if it has others.
std::optional<Manifest> known_manifest(const client::ClusterStatus& status);
// Errors name the file.
Result<Manifest> read_manifest(Destination& destination, const Catalog& catalog,
                               const ManifestFile& file);

// Returns `options` for the keyspace with this name and cluster id.  The file NAME.token in
// `token_dir` replaces the credential, if it exists.  An empty file stands for no credential.
client::ClientOptions keyspace_options(client::ClientOptions options, const std::string& token_dir,
                                       const std::string& name, const std::string& cluster);

}  // namespace kvstore::backup
