#include "data_dir/restore_plan.hpp"

#include <utility>

#include <nlohmann/json.hpp>

#include "data_dir/durable_file.hpp"
#include "data_dir/layout.hpp"

namespace kvstore {
namespace {

using Json = nlohmann::ordered_json;

// The format also covers the file of changes.  A plan without one has the first.
constexpr uint64_t kFirstFormat = 1, kEventsFormat = 2, kKeyspacesFormat = 3;

constexpr std::pair<const char*, bool RestorePlan::*> kFlags[] = {
    {"drop_users", &RestorePlan::drops_users},
    {"if_new", &RestorePlan::if_new},
    {"allow_plaintext", &RestorePlan::allows_plaintext},
    {"chosen", &RestorePlan::is_chosen},
    {"etcd", &RestorePlan::is_of_etcd},
    {"etcd_member", &RestorePlan::is_of_etcd_member},
};

uint64_t number_in(const Json& object, const char* name) {
  return object.at(name).get_ref<const Json::number_unsigned_t&>();
}

RestorePlan plan_of(const Json& document, uint64_t format) {
  RestorePlan plan{static_cast<uint32_t>(number_in(document, "file")),
                   number_in(document, "revision")};
  for (const auto& [name, flag] : kFlags) plan.*flag = document.contains(name);
  if (const auto changes = document.find("changes"); changes != document.end()) {
    plan.changes = {static_cast<uint32_t>(number_in(*changes, "checksum")),
                    number_in(*changes, "last"), format >= kEventsFormat};
  }
  if (const auto moment = document.find("moment"); moment != document.end()) {
    plan.moment_revision = number_in(*moment, "revision");
    plan.moment_time_ms = number_in(*moment, "time_ms");
  }
  if (document.contains("settings")) plan.settings = document["settings"].dump();
  if (document.contains("keyspaces")) {
    std::vector<std::string>& keyspaces = plan.keyspaces.emplace();
    for (const Json& keyspace : document["keyspaces"]) keyspaces.push_back(keyspace.dump());
  }
  return plan;
}

}  // namespace

Result<RestorePlan> RestorePlan::read(const std::string& folder) {
  const std::string path = layout::path(folder, layout::kRestorePlan);
  if (layout::lacks(folder, layout::kRestorePlan))
    return Status(Code::kNotFound, path + " is missing");
  const Result<std::string> text = read_whole_file(path);
  if (!text) return text.status();
  try {
    const Json document = Json::parse(*text);
    const uint64_t format = document.value("format", kFirstFormat);
    if (format > kKeyspacesFormat) return newer_format(path, format, kKeyspacesFormat);
    return plan_of(document, format);
  } catch (const Json::exception&) {
    return corrupt(path + " cannot be read");
  }
}

std::string RestorePlan::encode() const {
  const uint64_t format = keyspaces                        ? kKeyspacesFormat
                          : changes && changes->has_events ? kEventsFormat
                                                           : kFirstFormat;
  Json document{{"format", format}, {"file", fingerprint}, {"revision", revision}};
  for (const auto& [name, flag] : kFlags) {
    if (this->*flag) document[name] = true;
  }
  if (!settings.empty()) document["settings"] = Json::parse(settings);
  if (moment_revision != 0)
    document["moment"] = {{"revision", moment_revision}, {"time_ms", moment_time_ms}};
  if (changes)
    document["changes"] = {{"checksum", changes->checksum}, {"last", changes->last_revision}};
  if (keyspaces) {
    Json& list = document["keyspaces"] = Json::array();
    for (const std::string& keyspace : *keyspaces) list.push_back(Json::parse(keyspace));
  }
  return document.dump() + '\n';
}

}  // namespace kvstore
