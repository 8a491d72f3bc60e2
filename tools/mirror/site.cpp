#include "mirror/site.hpp"

#include <algorithm>
#include <future>

#include <kvstore/sdk/text/json.hpp>

#include <fmt/format.h>

#include "backup/manifest.hpp"
#include "mirror/cluster_users.hpp"

namespace kvstore::mirror {
namespace {

constexpr size_t kNamesShownMax = 8;

kv::SiteKeyspace site_keyspace(const client::Keyspace& listed) {
  auto document = sdk::parse_json<nlohmann::json>(listed.json);
  auto settings = nlohmann::json::object();
  for (const char* name : backup::kKeyspaceSettings) {
    if (document.contains(name)) settings[name] = document[name];
  }
  const nlohmann::json& origin = document["origin"];
  return {listed.name, listed.cluster_id,
          origin.is_string() ? origin.get<std::string>() : listed.cluster_id, settings.dump()};
}

uint64_t number_in(const nlohmann::json& field) {
  return field.is_number_unsigned() ? field.get<uint64_t>() : 0;
}

}  // namespace

client::Result<Site> Site::open(SideOptions options, const client::CancelToken& cancel) {
  client::Result<Side> home = Side::open(std::move(options), cancel);
  if (!home) return home.error();
  Site site(std::move(*home), cancel);
  if (const SideOptions& own = site.home_.options(); !own.is_etcd && own.client.keyspace.empty()) {
    const client::Result<client::ClusterStatus> status = site.home_.cluster().client().status();
    if (!status) return status.error();
    site.is_cluster_ = !sdk::parse_json<nlohmann::json>(status->json).contains("group");
  }
  if (Failure failed = site.list()) return *failed;
  return site;
}

Failure Site::refresh() {
  const Failure failed = home_.refresh();
  return failed ? failed : list();
}

Failure Site::list() {
  const kv::MirrorSide& status = home_.status();
  changed_version_ = view_.catalog_version;
  if (!is_cluster_ || (status.feature_level >= kv::kWholeStandbyLevel &&
                       status.catalog_version == view_.catalog_version))
    return std::nullopt;
  const client::Result<client::KeyspaceList> listed = home_.cluster().client().list_keyspaces();
  if (!listed) return listed.error();
  auto document = sdk::parse_json<nlohmann::json>(listed->json);
  view_ = {.catalog_version = number_in(document["version"])};
  changed_version_ = view_.catalog_version;
  for (const nlohmann::json& mark : document["deletions"])
    view_.deletions.push_back(static_cast<uint32_t>(number_in(mark)));
  for (const client::Keyspace& keyspace : listed->keyspaces) {
    if (keyspace.name != "default") view_.keyspaces.push_back(site_keyspace(keyspace));
  }
  std::erase_if(sides_, [this](const auto& open) {
    const kv::SiteKeyspace* keyspace = view_.find(open.first);
    return keyspace == nullptr || keyspace->cluster_id != open.second.status().cluster_id;
  });
  return std::nullopt;
}

const kv::Site& Site::view() {
  view_.home = home_.status();
  for (kv::SiteKeyspace& keyspace : view_.keyspaces) {
    const auto open = sides_.find(keyspace.name);
    keyspace.status = open != sides_.end() ? std::optional(open->second.status()) : std::nullopt;
  }
  return view_;
}

kv::Strings Site::names() const {
  kv::Strings names;
  for (const kv::SiteKeyspace& keyspace : view_.keyspaces) names.push_back(keyspace.name);
  return names;
}

SideOptions Site::options_of(const kv::SiteKeyspace& keyspace, const Site* source) const {
  // The login that `default` has not needed may be needed here.
  SideOptions options = home_.given_options();
  if (source != nullptr)
    options.copy_users = users_copier(source->home_.given_options(), options, cancel_);
  options.client.keyspace = keyspace.name;
  options.client.cluster = keyspace.cluster_id;
  return options;
}

Failure Site::read(const kv::Strings& names, const Site* source) {
  std::vector<std::optional<Side>> opened(names.size());
  std::vector<Failure> errors(names.size());
  Failure failed = in_parallel(names, [&](size_t i) {
    if (const auto open = sides_.find(names[i]); open != sides_.end())
      return errors[i] = open->second.refresh();
    client::Result<Side> side = Side::open(options_of(*view_.find(names[i]), source), cancel_);
    if (side) opened[i] = std::move(*side);
    return errors[i] = failure_of(side);
  });
  for (size_t i = 0; i < names.size(); i++) {
    if (errors[i]) sides_.erase(names[i]);
    if (opened[i]) sides_.emplace(names[i], std::move(*opened[i]));
  }
  return failed;
}

Failure Site::put(const kv::SiteKeyspace& original) {
  auto request = sdk::parse_json<nlohmann::json>(original.settings);
  request["name"] = original.name;
  request["origin"] = original.origin;
  return change(std::move(request));
}

Failure Site::change(nlohmann::json request) {
  request["version"] = home_.status().version;
  request["catalog_version"] = changed_version_;
  const auto response = home_.cluster().client().mirror_json("keyspace", request.dump());
  if (!response) return response.error();
  auto document = sdk::parse_json<nlohmann::json>(*response);
  if (document.is_object()) changed_version_ = number_in(document["catalog_version"]);
  return std::nullopt;
}

client::Result<Site> open_cluster_of(const Side& side) {
  SideOptions options = options_of_default(side.given_options());
  options.client.keyspace.clear();
  return Site::open(std::move(options));
}

Error inseparable(const char* verb) {
  return refusal(
      fmt::format("the standby is a copy of the whole cluster, whose keyspaces {} together: omit "
                  "--keyspace and KVSTORE_KEYSPACE",
                  verb));
}

client::Result<Sites> open_sites(const SideOptions& from, const SideOptions& to,
                                 const client::CancelToken& cancel) {
  client::Result<Site> source = Site::open(from, cancel);
  if (!source) return source.error();
  client::Result<Site> target = Site::open(to, cancel);
  if (!target) return target.error();
  if (Failure failed = refresh_both(target->home(), source->home())) return *failed;
  return Sites{std::move(*source), std::move(*target)};
}

Error in_keyspace(const std::string& name, Error error) {
  if (!name.empty()) error.message = "keyspace '" + name + "': " + error.message;
  return error;
}

Failure in_parallel(const kv::Strings& names, FunctionRef<Failure(size_t)> step) {
  const auto policy = names.size() == 1 ? std::launch::deferred : std::launch::async;
  std::vector<std::future<Failure>> outcomes;
  for (size_t i = 0; i < names.size(); i++) outcomes.push_back(std::async(policy, step, i));
  Failure changed, first;
  for (size_t i = 0, count = 0; i < names.size(); i++) {
    Failure failed = outcomes[i].get();
    if (!failed) continue;
    failed = in_keyspace(names[i], std::move(*failed));
    if (failed->code == "mirror_changed") {
      changed = failed;
    } else if (++count == 1) {
      first = failed;
    } else {
      first->message += "; " + (count <= kNamesShownMax ? failed->message : "also " + names[i]);
    }
  }
  return first ? first : changed;
}

std::string keyspaces_text(const kv::Strings& names) {
  std::string text = names.size() == 1 ? "the keyspace " : "the keyspaces ";
  const size_t shown = std::min(names.size(), kNamesShownMax);
  for (size_t i = 0; i < shown; i++)
    text += fmt::format("{}'{}'", i == 0 ? "" : i + 1 == names.size() ? " and " : ", ", names[i]);
  return shown == names.size() ? text : fmt::format("{} and {} more", text, names.size() - shown);
}

}  // namespace kvstore::mirror
