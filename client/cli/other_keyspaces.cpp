#include "other_keyspaces.hpp"

#include <kvstore/sdk/text/json.hpp>

#include "backup/manifest.hpp"

namespace kvstore::cli {

client::Result<std::vector<client::Keyspace>> other_keyspaces(const Options& options,
                                                              client::Client& client) {
  std::vector<client::Keyspace> others;
  if (!options.keyspace.empty() || options.protocol != Protocol::kHttp) return others;
  const auto status = client.status();
  if (!status) return status.error();
  if (!sdk::parse_json<Json>(status->json).contains("other_keyspaces")) return others;
  const auto list = client.list_keyspaces();
  if (!list) return list.error();
  for (const client::Keyspace& keyspace : list->keyspaces) {
    if (keyspace.name != "default") others.push_back(keyspace);
  }
  return others;
}

std::optional<client::Error> in_each(const Options& options,
                                     const std::vector<client::Keyspace>& keyspaces,
                                     KeyspaceStep run) {
  std::optional<client::Error> first;
  std::string messages;
  for (const client::Keyspace& keyspace : keyspaces) {
    client::ClientOptions given = backup::keyspace_options(
        options.client_options(), options.backup.token_dir, keyspace.name, keyspace.cluster_id);
    // An open keyspace needs no login, and a separate one would refuse that of a cluster user.
    if (!keyspace.auth.empty() && keyspace.auth != "on" && keyspace.unified != true)
      given.user = given.password = given.password_file = "";
    auto own = client::Client::create(given);
    const std::optional<client::Error> error = own ? run(keyspace.name, *own) : own.error();
    if (!error) continue;
    messages += (first ? "; keyspace '" : "keyspace '") + keyspace.name + "': " + error->message;
    if (!first) first = error;
  }
  if (first) first->message = messages;
  return first;
}

}  // namespace kvstore::cli
