#include "backup/manifest.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>

#include <kvstore/sdk/text/json.hpp>
#include <kvstore/sdk/text/keyspace_name.hpp>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "base/crc32c.hpp"

namespace kvstore::backup {
namespace {

constexpr uint64_t kManifestFormat = 1;
constexpr size_t kManifestEntriesMax = 256;

std::string with_checksum(Bytes line) {
  return fmt::format("{}\n{:08x}\n", line, crc32c(0, line));
}

bool is_valid_manifest(const Manifest& manifest) {
  return !manifest.empty() && manifest.size() <= kManifestEntriesMax &&
         manifest.front().name == "default" &&
         std::ranges::all_of(manifest, [&](const ManifestEntry& entry) {
           return sdk::is_keyspace_name(entry.name) && is_cluster_id(entry.cluster) &&
                  std::ranges::count(manifest, entry.name, &ManifestEntry::name) == 1;
         });
}

bool names_keyspace(nlohmann::json& entry) {
  return entry.is_object() && entry["name"].is_string() && entry["cluster_id"].is_string() &&
         entry["settings"].is_object();
}

std::string settings_of(const client::Keyspace& keyspace) {
  if (keyspace.name == "default") return "{}";
  const auto stays = [](const client::Keyspace::Replica& one) { return one.state != "leaving"; };
  nlohmann::json settings{{"replicas", std::ranges::count_if(keyspace.replicas, stays)}};
  const auto described = sdk::parse_json<nlohmann::json>(keyspace.json);
  if (described.contains("replicas_wanted")) settings["replicas"] = described["replicas_wanted"];
  if (described.contains("grows")) settings["replicas"] = 0;  // as if no number was given
  for (const char* name : kKeyspaceSettings) {
    if (described.contains(name)) settings[name] = described[name];
  }
  return settings.dump();
}

}  // namespace

std::string encode_manifest(const Manifest& manifest) {
  nlohmann::json document{{"format", kManifestFormat}};
  for (const ManifestEntry& entry : manifest) {
    document["keyspaces"].push_back({{"name", entry.name},
                                     {"cluster_id", entry.cluster},
                                     {"settings", nlohmann::json::parse(entry.settings)},
                                     {"bytes", entry.bytes},
                                     {"fingerprint", entry.fingerprint}});
  }
  return with_checksum(document.dump());
}

Result<Manifest> decode_manifest(Bytes text) {
  const auto damaged = [] { return corrupt("the list of keyspaces is damaged"); };
  const Bytes line = text.substr(0, text.find('\n'));
  auto document = sdk::parse_json<nlohmann::json>(line, {.depth_max = 8});
  if (text != with_checksum(line) || !document.is_object()) return damaged();
  if (document["format"] != kManifestFormat)
    return Status(Code::kUnsupported, "the list of keyspaces needs a newer kvstore-client");
  Manifest manifest;
  for (nlohmann::json& one : document["keyspaces"]) {
    if (!names_keyspace(one) || !one["bytes"].is_number_unsigned() ||
        !one["fingerprint"].is_number_unsigned())
      return damaged();
    manifest.push_back(
        {one["name"], one["cluster_id"], one["settings"].dump(), one["bytes"], one["fingerprint"]});
  }
  if (!is_valid_manifest(manifest)) return damaged();
  return manifest;
}

client::Result<Manifest> fetch_manifest(client::Client& client) {
  const auto list = client.list_keyspaces();
  if (!list) return list.error();
  Manifest manifest;
  for (const client::Keyspace& keyspace : list->keyspaces)
    manifest.push_back({keyspace.name, keyspace.cluster_id, settings_of(keyspace)});
  if (is_valid_manifest(manifest)) return manifest;
  return client::Error{client::ErrorKind::kMalformedResponse, "malformed_response",
                       "the server sent an invalid list of keyspaces"};
}

std::optional<Manifest> known_manifest(const client::ClusterStatus& status) {
  auto document = sdk::parse_json<nlohmann::json>(status.json);
  if (!document.contains("known_keyspaces")) return std::nullopt;
  Manifest manifest{{"default", status.cluster_id, "{}"}};
  for (nlohmann::json& one : document["known_keyspaces"]) {
    if (!names_keyspace(one)) return std::nullopt;
    manifest.push_back({one["name"], one["cluster_id"], one["settings"].dump()});
  }
  return is_valid_manifest(manifest) ? std::optional(manifest) : std::nullopt;
}

Result<Manifest> read_manifest(Destination& destination, const Catalog& catalog,
                               const ManifestFile& file) {
  const std::string path = catalog.path_of(file);
  const Result<std::string> text = tools::read_head(
      kManifestBytesMax, [&](ByteSink sink) { return destination.read(path, sink); });
  if (!text) return text.status();
  Result<Manifest> manifest = decode_manifest(*text);
  if (manifest && manifest->front().cluster == catalog.cluster) return manifest;
  const Status why = manifest ? corrupt("it belongs to another cluster") : manifest.status();
  return Status(why.code(), fmt::format("{}/{}: {}", destination.name(), path, why.message()));
}

client::ClientOptions keyspace_options(client::ClientOptions options, const std::string& token_dir,
                                       const std::string& name, const std::string& cluster) {
  options.keyspace = name;
  options.cluster = cluster;
  if (token_dir.empty()) return options;
  const std::string file = token_dir + "/" + name + ".token";
  std::error_code error;  // the client reports an unreadable file
  const uintmax_t bytes = std::filesystem::file_size(file, error);
  const bool is_empty = bytes == 0 || (!error && (std::ifstream(file) >> std::ws).eof());
  if (error == std::errc::no_such_file_or_directory) return options;
  options.token = options.user = options.password = options.password_file = "";
  options.token_file = is_empty ? "" : file;
  return options;
}

}  // namespace kvstore::backup
