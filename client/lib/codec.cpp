#include "codec.hpp"

#include <algorithm>

#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/json.hpp>

namespace kvstore::client {
namespace {

// Reads a duration from an untrusted number, capped at 100 years.
std::chrono::milliseconds duration_of(const Json& object, const char* field) {
  constexpr uint64_t kMax = uint64_t{100} * 365 * 24 * 60 * 60 * 1000;
  return std::chrono::milliseconds(std::min(get_number(object, field), kMax));
}

std::optional<std::string> key_of(const Json& object) {
  if (const Json* plain = find_field(object, "key"); plain != nullptr && plain->is_string()) {
    return plain->get<std::string>();
  }
  const Json* encoded = find_field(object, "key_base64");
  if (encoded == nullptr || !encoded->is_string()) return std::nullopt;
  return sdk::base64_decode(encoded->get_ref<const std::string&>());
}

Member member_of(const Json& object) {
  Member member;
  member.node_id = get_string(object, "node_id");
  member.address = get_string(object, "address");
  member.role = get_string(object, "role");
  member.state = get_string(object, "state");
  member.zone = get_string(object, "zone");
  member.is_leader = get_bool(object, "is_leader");
  member.reported = find_field(object, "healthy") != nullptr;
  member.healthy = get_bool(object, "healthy");
  member.problem = get_string(object, "problem");
  member.match_index = get_number(object, "match_index");
  member.lag = get_number(object, "lag");
  for (const Json& plugin : get_array(object, "plugins")) {
    if (!plugin.is_object()) continue;
    member.plugins.push_back(
        {get_string(plugin, "role"), get_string(plugin, "id"), get_string(plugin, "version")});
  }
  return member;
}

std::optional<Lease> lease_of(const Json& object) {
  Lease lease;
  lease.id = get_number(object, "id");
  if (lease.id == 0) return std::nullopt;
  lease.ttl = duration_of(object, "ttl_ms");
  lease.remaining = duration_of(object, "remaining_ms");
  lease.more_keys = get_bool(object, "more_keys");
  if (find_array(object, "keys") && !read_array(object, "keys", key_of, &lease.keys))
    return std::nullopt;
  return lease;
}

}  // namespace

std::optional<Item> item_of(const Json& object) {
  auto key = key_of(object);
  if (!key) return std::nullopt;
  Item item;
  item.key = std::move(*key);
  const Json* value = find_field(object, "value");
  if (value == nullptr || value->is_null()) {
    item.value_omitted = true;
    item.value_bytes = get_number(object, "value_bytes");
  } else {
    auto bytes = value->is_string() ? sdk::base64_decode(value->get_ref<const std::string&>())
                                    : std::nullopt;
    if (!bytes) return std::nullopt;
    item.value = std::move(*bytes);
    item.value_bytes = item.value.size();
  }
  item.create_revision = get_number(object, "create_revision");
  item.mod_revision = get_number(object, "mod_revision");
  item.version = get_number(object, "version");
  item.lease = get_number(object, "lease");
  item.ttl = duration_of(object, "ttl_ms");
  return item;
}

std::optional<Change> read_change(const Json& line) {
  Change change;
  change.kind = get_string(line, "type") == "put" ? ChangeKind::kPut : ChangeKind::kDelete;
  change.revision = get_number(line, "revision");
  change.more = get_bool(line, "more");
  change.time_ms = get_number(line, "time_ms");
  change.user = get_string(line, "user");
  change.user_id = get_number(line, "user_id");
  change.expired = get_bool(line, "expired");
  if (change.revision == 0) return std::nullopt;
  if (change.kind == ChangeKind::kPut) {
    auto item = item_of(line);
    if (!item) return std::nullopt;
    change.item = std::move(*item);
  } else {
    auto key = key_of(line);
    if (!key) return std::nullopt;
    change.item.key = std::move(*key);
    change.item.mod_revision = change.revision;
  }
  if (const Json* prev = find_object(line, "prev")) {
    change.prev = item_of(*prev);
    if (!change.prev) return std::nullopt;
  }
  return change;
}

std::optional<Json> parse_object(const std::string& text) {
  // The list of all leases is the largest.
  Json document = sdk::parse_json<Json>(text, {.elements_max = 1 << 22});
  if (!document.is_object()) return std::nullopt;
  return document;
}

std::optional<Item> parse_item(const std::string& text) {
  const auto document = parse_object(text);
  return document ? item_of(*document) : std::nullopt;
}

std::optional<ListPage> parse_page(const std::string& text) {
  const auto document = parse_object(text);
  ListPage page;
  if (!document || !read_array(*document, "items", item_of, &page.items)) return std::nullopt;
  page.cursor = get_string(*document, "cursor");
  return page;
}

std::optional<HistoryPage> parse_history(const std::string& text) {
  const auto document = parse_object(text);
  if (!document) return std::nullopt;
  HistoryPage page{{}, get_string(*document, "cursor"), get_number(*document, "oldest_revision")};
  if (!read_array(*document, "events", read_change, &page.changes)) return std::nullopt;
  return page;
}

std::optional<ClusterStatus> parse_status(const std::string& text) {
  const auto document = parse_object(text);
  if (!document) return std::nullopt;
  ClusterStatus out;
  out.json = text;
  out.cluster_name = get_string(*document, "cluster_name");
  out.cluster_id = get_string(*document, "cluster_id");
  if (const Json* node = find_object(*document, "node")) {
    out.node_id = get_string(*node, "node_id");
    out.role = get_string(*node, "role");
  }
  if (const Json* leader = find_object(*document, "leader")) {
    out.leader = get_string(*leader, "node_id");
    out.leader_api_address = get_string(*leader, "api_address");
  }
  out.term = get_number(*document, "term");
  out.commit_index = get_number(*document, "commit_index");
  out.applied_index = get_number(*document, "applied_index");
  out.first_index = get_number(*document, "first_index");
  out.last_index = get_number(*document, "last_index");
  out.revision = get_number(*document, "revision");
  out.source = get_string(*document, "source");
  out.problem = get_string(*document, "problem");
  const Json* members = find_array(*document, "members");
  if (members == nullptr) return std::nullopt;
  for (const Json& object : *members) {
    if (object.is_object()) out.members.push_back(member_of(object));
  }
  return out;
}

std::optional<Lease> parse_lease(const std::string& text) {
  const auto document = parse_object(text);
  return document ? lease_of(*document) : std::nullopt;
}

std::optional<LeasePage> parse_leases(const std::string& text) {
  const auto document = parse_object(text);
  LeasePage page;
  if (!document || !read_array(*document, "leases", lease_of, &page.leases)) return std::nullopt;
  page.more = get_bool(*document, "more");
  return page;
}

std::optional<AddResult> parse_add(const std::string& text) {
  const auto document = parse_object(text);
  if (!document) return std::nullopt;
  AddResult out;
  out.json = text;
  out.node_id = get_string(*document, "node_id");
  out.address = get_string(*document, "address");
  out.state = get_string(*document, "state");
  out.reason = get_string(*document, "reason");
  out.blocked = get_bool(*document, "blocked");
  return out;
}

std::optional<Health> parse_health(const std::string& text) {
  const auto document = parse_object(text);
  if (!document) return std::nullopt;
  Health out;
  out.json = text;
  const std::string status = get_string(*document, "status");
  out.ok = status == "ok" || status == "degraded";
  out.degraded = status == "degraded";
  out.node_id = get_string(*document, "node_id");
  out.role = get_string(*document, "role");
  if (const Json* checks = find_object(*document, "checks")) {
    for (const auto& [name, check] : checks->items()) {
      if (!check.is_object()) continue;
      out.checks.push_back({name, get_bool(check, "ok"), get_string(check, "message")});
    }
  }
  return out;
}

}  // namespace kvstore::client
