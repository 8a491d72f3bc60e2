// Keeps the values of an encrypted cluster from being copied to a place without encryption.
#pragma once

#include <algorithm>
#include <cstdlib>
#include <optional>
#include <string>

#include <kvstore/client/client.hpp>

#include <nlohmann/json.hpp>

#include "kv/types.hpp"

namespace kvstore::tools {

// The code of the refusal, which repeating cannot fix.
inline constexpr const char* kPlaintextRefused = "plaintext_refused";

inline nlohmann::json status_field(const nlohmann::json& object, const char* name) {
  return object.contains(name) ? object[name] : nlohmann::json();
}

inline bool has_encryption(const nlohmann::json& node) {
  return std::ranges::any_of(status_field(node, "plugins"), [](const nlohmann::json& plugin) {
    return status_field(plugin, "role") == "encryption";
  });
}

// Returns the name of a member that is known to have no encryption at rest, or "".
inline std::string plaintext_member(const client::ClusterStatus& status) {
  const auto document = nlohmann::json::parse(status.json, nullptr, false);
  for (const nlohmann::json& member : status_field(document, "members")) {
    if (status_field(member, "feature_level_max") >= kv::kRevocationLevel &&
        !has_encryption(member))
      return status_field(member, "node_id").dump();
  }
  return "";
}

// Returns true if the node that responds, or any member that it knows, has encryption at rest.  A
// node of 0.3.0 tells only about itself, and only over HTTP while it has a leader.  An earlier one
// does not tell, and counts as encrypted.
inline client::Result<bool> is_encrypted(client::Client& client) {
  using nlohmann::json;
  const auto status = client.status();
  if (!status) return status.error();
  const json document = json::parse(status->json, nullptr, false);
  const json node = status_field(document, "node");
  if (has_encryption(node) ||
      std::ranges::any_of(status_field(document, "members"), has_encryption))
    return true;
  const std::string version = status_field(node, "version").dump();
  if (!version.starts_with("\"0.") || std::strtol(version.c_str() + 3, nullptr, 10) >= 4)
    return false;
  const auto mirror = client.mirror_json("");
  if (mirror) return status_field(json::parse(*mirror, nullptr, false), "stores_plaintext") != true;
  if (mirror.error().http_status == 404) return true;
  client::Error error = mirror.error();
  error.message = "cannot tell whether the cluster is encrypted, so pass --key-file or " +
                  ("--allow-plaintext: " + error.message);
  return error;
}

// For a command that has neither --key-file nor --allow-plaintext.  Returns the refusal, or the
// error of asking the cluster.
inline std::optional<client::Error> check_plaintext(client::Client& client) {
  const client::Result<bool> encrypted = is_encrypted(client);
  if (!encrypted) return encrypted.error();
  if (!*encrypted) return std::nullopt;
  return client::Error{client::ErrorKind::kRefused, kPlaintextRefused,
                       "the cluster is encrypted, or older than 0.3.0: encrypt the copy with "
                       "--key-file, or pass --allow-plaintext"};
}

}  // namespace kvstore::tools
