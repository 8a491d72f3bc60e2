// Client calls that manage keyspaces and move their replicas.
#include "client_impl.hpp"
#include "codec.hpp"
#include "percent.hpp"

namespace kvstore::client {
namespace {

constexpr std::pair<const char*, std::optional<uint64_t> KeyspaceSettings::*> kNumberSettings[] = {
    {"keys_max", &KeyspaceSettings::keys_max},
    {"bytes_max", &KeyspaceSettings::bytes_max},
    {"history_keep_revisions", &KeyspaceSettings::history_keep_revisions},
    {"history_bytes_max", &KeyspaceSettings::history_bytes_max}};

std::string keyspace_target(const std::string& name) {
  return kApi + "/keyspaces/" + percent_encode(name);
}

Json settings_document(const KeyspaceSettings& settings) {
  Json out = Json::object();
  for (const auto& [name, member] : kNumberSettings) {
    if (settings.*member) out[name] = *(settings.*member);
  }
  if (settings.replicas) out["replicas"] = *settings.replicas;
  if (settings.history_keep) out["history_keep"] = *settings.history_keep;
  if (settings.history_keep_time) out["history_keep_ms"] = settings.history_keep_time->count();
  return out;
}

std::optional<uint64_t> find_number(const Json& object, const char* name) {
  return object.contains(name) ? std::optional(get_number(object, name)) : std::nullopt;
}

std::vector<std::string> names_in(const Json& object, const char* field) {
  std::vector<std::string> names;
  for (const Json& name : get_array(object, field)) {
    if (name.is_string()) names.push_back(name);
  }
  return names;
}

Keyspace to_keyspace(const Json& document, std::string json) {
  Keyspace out;
  out.name = get_string(document, "name");
  out.cluster_id = get_string(document, "cluster_id");
  out.status = get_string(document, "status");
  out.leader = get_string(document, "leader");
  out.auth = get_string(document, "auth");
  for (const Json& replica : get_array(document, "replicas")) {
    out.replicas.push_back({get_string(replica, "node_id"), get_string(replica, "state"),
                            get_string(replica, "problem"), get_number(replica, "received_bytes"),
                            get_number(replica, "lag")});
  }
  out.keys = find_number(document, "keys");
  out.bytes = find_number(document, "bytes");
  out.backup_time_ms = find_number(document, "backup_time_ms");
  if (document.contains("unified")) out.unified = document["unified"] == true;
  for (const auto& [name, member] : kNumberSettings)
    out.settings.*member = find_number(document, name);
  if (document.contains("history_keep"))
    out.settings.history_keep = get_string(document, "history_keep");
  if (const auto ms = find_number(document, "history_keep_ms"))
    out.settings.history_keep_time = std::chrono::milliseconds(*ms);
  out.json = std::move(json);
  return out;
}

Error management_error(Error error) {
  if (error.code == "keyspace_not_found" && error.kind == ErrorKind::kRefused)
    error.kind = ErrorKind::kNotFound;
  return error;
}

// Returns the document of a response, which must have this field.
Result<Json> document_with(const char* field, const Result<Response>& response) {
  if (!response) return management_error(response.error());
  auto document = parse_object(response->http.body);
  if (!document || !document->contains(field))
    return malformed(*response, std::string("document with '") + field + "'");
  return std::move(*document);
}

Result<ResponseInfo> deletion_result(const Result<Response>& response) {
  if (!response) return management_error(response.error());
  return response->info;
}

Result<Keyspace> keyspace_result(const Result<Response>& response) {
  const Result<Json> document = document_with("replicas", response);
  if (!document) return document.error();
  return to_keyspace(*document, response->http.body);
}

Result<Moves> moves_result(const Result<Response>& response) {
  const Result<Json> document = document_with("moves", response);
  if (!document) return document.error();
  Moves out{{}, response->http.body};
  for (const Json& move : get_array(*document, "moves")) {
    out.moves.push_back(
        {get_string(move, "keyspace"), get_string(move, "from"), get_string(move, "to")});
  }
  return out;
}

Error unnamed() {
  return invalid_argument("the name of the keyspace is empty");
}

std::vector<Recovery::Survivor> survivors_in(const Json& document) {
  std::vector<Recovery::Survivor> all;
  for (const Json& one : get_array(document, "survivors"))
    all.push_back({get_string(one, "node_id"), get_number(one, "term"), get_number(one, "index")});
  return all;
}

}  // namespace

Result<Keyspace> Client::create_keyspace(const NewKeyspace& keyspace) {
  Json document = settings_document(keyspace.settings);
  document["name"] = keyspace.name;
  if (!keyspace.nodes.empty()) document["nodes"] = keyspace.nodes;
  if (!keyspace.restore_on.empty()) document["restore_on"] = keyspace.restore_on;
  return keyspace_result(impl_->run_json(write_call("POST", kApi + "/keyspaces"), document));
}

Result<Moves> Client::update_keyspace(const std::string& name, const KeyspaceSettings& settings) {
  if (name.empty()) return unnamed();
  return moves_result(
      impl_->run_json(write_call("PUT", keyspace_target(name)), settings_document(settings)));
}

Result<Keyspace> Client::get_keyspace(const std::string& name) {
  if (name.empty()) return unnamed();
  return keyspace_result(impl_->run(read_call(keyspace_target(name))));
}

Result<KeyspaceList> Client::list_keyspaces() {
  const auto response = impl_->run(read_call(kApi + "/keyspaces"));
  const Result<Json> document = document_with("keyspaces", response);
  if (!document) return document.error();
  KeyspaceList out{{}, {}, response->http.body};
  for (const Json& keyspace : get_array(*document, "keyspaces"))
    out.keyspaces.push_back(to_keyspace(keyspace, text_of(keyspace)));
  out.drained = names_in(*document, "drained");
  return out;
}

Result<ResponseInfo> Client::delete_keyspace(const std::string& name) {
  if (name.empty()) return unnamed();
  return deletion_result(impl_->run(write_call("DELETE", keyspace_target(name))));
}

Result<ResponseInfo> Client::delete_empty_keyspace(const std::string& name) {
  if (name.empty()) return unnamed();
  return deletion_result(
      impl_->run(write_call("DELETE", keyspace_target(name) + "?if_empty=true")));
}

Result<Moves> Client::move_replica(const std::string& keyspace, const std::string& from,
                                   const std::string& to) {
  Json document = {{"name", keyspace}, {"from", from}};
  if (!to.empty()) document["to"] = to;
  return moves_result(impl_->run_json(write_call("POST", kApi + "/cluster/move"), document));
}

Result<Recovery> Client::recover_keyspace(const std::string& name, const RecoveryOptions& options) {
  Json request = {{"name", name}, {"force", options.force}, {"dry_run", options.dry_run}};
  if (!options.from.empty()) request["from"] = options.from;
  if (!options.restore_on.empty()) request["restore_on"] = options.restore_on;
  const auto response =
      impl_->run_json(write_call("POST", kApi + "/cluster/recover-keyspace"), request);
  const Result<Json> document = document_with("survivors", response);
  if (!document) return document.error();
  return Recovery{get_string(*document, "from"), survivors_in(*document),
                  names_in(*document, "nodes"),  get_number(*document, "replicas_before"),
                  response->http.body,           get_number(*document, "backup_time_ms")};
}

Result<ClusterRecovery> Client::recover_cluster(const ClusterRecoveryOptions& options) {
  const auto response = impl_->run_json(
      write_call("POST", kApi + "/cluster/recover"),
      {{"lost", options.lost}, {"force", options.force}, {"dry_run", options.dry_run}});
  const Result<Json> document = document_with("survivors", response);
  if (!document) return document.error();
  return ClusterRecovery{get_string(*document, "from"),
                         survivors_in(*document),
                         names_in(*document, "without_quorum"),
                         get_string(*document, "old_cluster_id"),
                         response->http.body,
                         names_in(*document, "without_replicas")};
}

Result<Rebuild> Client::rebuild_member(const std::string& name, const RebuildOptions& options) {
  const auto response =
      impl_->run_json(write_call("POST", kApi + "/cluster/rebuild"),
                      {{"node_id", name}, {"force", options.force}, {"dry_run", options.dry_run}});
  const Result<Json> document = document_with("replaces", response);
  if (!document) return document.error();
  return Rebuild{get_string(*document, "address"),      get_string(*document, "role"),
                 document->at("replaces") == true,      names_in(*document, "keyspaces"),
                 names_in(*document, "without_quorum"), response->http.body};
}

Result<Moves> Client::rebalance() {
  return moves_result(impl_->run(write_call("POST", kApi + "/cluster/rebalance")));
}

Result<Moves> Client::drain_member(const std::string& name, bool undo) {
  return moves_result(impl_->run_json(write_call("POST", kApi + "/cluster/drain"),
                                      {{"node_id", name}, {"undo", undo}}));
}

Result<Moves> Client::replace_member(const std::string& from, const std::string& to) {
  return moves_result(
      impl_->run_json(write_call("POST", kApi + "/cluster/replace"), {{"old", from}, {"new", to}}));
}

}  // namespace kvstore::client
