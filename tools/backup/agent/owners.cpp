#include "backup/agent/owners.hpp"

#include <algorithm>

#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/json.hpp>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "backup/store.hpp"
#include "common/process.hpp"
#include "seal/sealed_file.hpp"

namespace kvstore::backup {
namespace {

constexpr int kOwnerFormat = 1;
constexpr size_t kOwnerBytesMax = 4096;

// An empty sealed file shows which key made it, and nothing else.
std::string make_key_check(const seal::KeyPtr& key) {
  return key ? sdk::base64_encode(seal::FileWriter(key).finish()) : "";
}

bool is_other_key(const std::string& key_check, const seal::KeyPtr& key) {
  if (key_check.empty() || !key) return key_check.empty() == static_cast<bool>(key);
  seal::FileReader reader(key, "");
  const std::string sealed = sdk::base64_decode(key_check).value_or("");
  return reader.feed(sealed, [](Bytes) { return Status(); }).code() == Code::kInvalid;
}

// A marker that is damaged or of a later format keeps all files.
Result<Owner> read_owner(Destination& destination, const Catalog& catalog, const OwnerFile& file) {
  const Result<std::string> text = tools::read_head(
      kOwnerBytesMax, [&](ByteSink sink) { return destination.read(catalog.path_of(file), sink); });
  if (!text) return text.status();
  Owner owner{file.owner, std::nullopt};
  auto marker = sdk::parse_json<nlohmann::json>(*text);
  if (!marker.is_object() || marker["format"] != kOwnerFormat) return owner;
  if (marker["key_check"].is_string()) owner.key_check = marker["key_check"].get<std::string>();
  owner.is_whole = marker["whole"] == true;
  if (!marker["keep"].is_string()) return owner;
  if (const auto rules = parse_retention(marker["keep"].get<std::string>()))
    owner.retention = *rules;
  return owner;
}

}  // namespace

Status record_owner(Destination& destination, const Catalog& catalog, const AgentOptions& options) {
  nlohmann::json marker = {{"format", kOwnerFormat}, {"key_check", make_key_check(options.key)}};
  if (options.all_keyspaces) marker["whole"] = true;
  if (options.retention) marker["keep"] = retention_text(*options.retention);
  Status status =
      put_marker(destination, catalog.path_of(OwnerFile{options.name}), marker.dump() + "\n");
  if (!status.ok() || std::ranges::count(catalog.owners, options.replaces, &OwnerFile::owner) == 0)
    return status;
  return destination.remove({catalog.path_of(OwnerFile{options.replaces})});
}

Result<std::vector<Owner>> read_owners(Destination& destination, const Catalog& catalog,
                                       const std::vector<std::string>& skipped) {
  std::vector<Owner> owners;
  for (const OwnerFile& file : catalog.owners) {
    if (std::ranges::count(skipped, file.owner) != 0) continue;
    Result<Owner> owner = read_owner(destination, catalog, file);
    if (!owner) return owner.status();
    owners.push_back(std::move(*owner));
  }
  return owners;
}

bool has_key_changed(Destination& destination, const Catalog& catalog,
                     const AgentOptions& options) {
  if (std::ranges::count(catalog.owners, options.name, &OwnerFile::owner) == 0) return false;
  const Result<Owner> own = read_owner(destination, catalog, OwnerFile{options.name});
  return own && own->key_check && is_other_key(*own->key_check, options.key);
}

std::vector<StoredFile> files_to_prune(const Catalog& catalog, Retention own,
                                       const std::vector<Owner>& others) {
  for (const Owner& other : others) {
    if (!other.retention) return {};
    own = combine(own, *other.retention);
  }
  return obsolete_files(catalog, own, tools::unix_time_ms());
}

Result<std::vector<Owner>> read_other_owners(Destination& destination, const Catalog& catalog,
                                             const AgentOptions& options) {
  auto owners = read_owners(destination, catalog, {options.name, options.replaces});
  if (!owners) return owners;
  for (const Owner& owner : *owners) {
    if (!owner.key_check || !is_other_key(*owner.key_check, options.key)) continue;
    return invalid(fmt::format(
        "{0}/{1} belongs to the backup '{2}', whose key differs: use another destination. If that "
        "backup has ended, pass --replaces {2}",
        destination.name(), catalog.cluster, owner.name));
  }
  return owners;
}

}  // namespace kvstore::backup
