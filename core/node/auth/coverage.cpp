#include "node/auth/coverage.hpp"

#include <vector>

#include <kvstore/sdk/text/json.hpp>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

namespace kvstore::node::auth {

Status check_coverage(const Coverage& coverage, uint64_t revision, const std::string& list_json) {
  if (coverage.reach != Reach::kRevokes) return Status();
  auto list = sdk::parse_json<nlohmann::json>(list_json);
  if (!list.is_object() || !list["keyspaces"].is_array()) {
    return {Code::kConflict,
            "the change is stored, but the leader has not confirmed it for the other keyspaces: "
            "repeat the command",
            Reason::kPending};
  }
  std::vector<std::string> behind, open, separate;
  for (nlohmann::json& keyspace : list["keyspaces"]) {
    if (!keyspace.is_object() || keyspace["group"] == 0) continue;
    const std::string name = fmt::format("'{}'", keyspace.value("name", ""));
    if (keyspace.value("cluster_rules_revision", uint64_t{0}) < revision) {
      behind.push_back(name);
    } else if (coverage.turns_on && keyspace["auth"] != "on") {
      open.push_back(name);
    } else if (coverage.sets_root_password && keyspace["unified"] != true &&
               keyspace["auth"] != "off") {
      separate.push_back(name);
    }
  }
  std::vector<std::string> causes;
  const auto add = [&causes](const std::vector<std::string>& names, const char* cause) {
    if (!names.empty()) causes.push_back(fmt::format("{}: {}", fmt::join(names, ", "), cause));
  };
  add(behind,
      "not applied yet, so repeat the command when 'kvstore-client keyspace list' shows a leader");
  add(open, "still open, so upgrade all nodes and repeat the command");
  add(separate,
      "its own root may still have the old password, so run 'kvstore-client --keyspace NAME auth "
      "unify' as that root");
  if (causes.empty()) return Status();
  return {Code::kConflict,
          fmt::format("the change is stored, but does not cover the keyspace {}",
                      fmt::join(causes, "; the keyspace ")),
          Reason::kPending};
}

}  // namespace kvstore::node::auth
