#include "api/context.hpp"

#include "api/keyspace_cache.hpp"

namespace kvstore::api {

Context::Context(const Setup& setup, const net::ServerOptions& options, const std::string& protocol,
                 const char* connections_help, size_t threads_max)
    : Service(setup.host, options, setup.address,
              net::Load(setup.host, "kvstore_" + protocol + "_connections", connections_help,
                        setup.name, "", options.max_connections)),
      engine(setup.engine),
      name(setup.name),
      node_name(setup.node_name),
      queued_readers_max(engine.limits().readers_max / 64),
      pool(protocol + "-work", options.work_threads, threads_max) {}

bool Context::is_replaced(std::string_view keyspace, uint64_t group) const {
  return group != Keyspace::kMissing && keyspaces.group_of(keyspace) != group;
}

std::optional<sdk::EngineError> Context::misdirection(std::string_view keyspace,
                                                      uint64_t group) const {
  try {
    const nlohmann::json found = keyspaces.describe(keyspace);
    if (found.at("hosted") == true || found.at("hosts").empty()) {
      if (group != Keyspace::kMissing) return std::nullopt;
      return sdk::EngineError(KVS_E_UNREACHABLE, "this node has just learned of the keyspace '" +
                                                     std::string(keyspace) + "': try again");
    }
    std::string names;
    for (const nlohmann::json& other : found["hosts"])
      names.append(names.empty() ? "" : ", ").append(other.at("node_id").get<std::string>());
    sdk::EngineError error(KVS_E_UNREACHABLE, "this node does not serve the keyspace '" +
                                                  std::string(keyspace) + "': use " + names);
    error.code = "not_hosted";
    error.json = found["hosts"].dump();
    return error;
  } catch (sdk::EngineError& missing) {
    if (keyspace == KVS_KEYSPACE_DEFAULT) return std::nullopt;  // the host is too old to tell
    if (missing.status == KVS_E_NOT_FOUND) missing.code = "keyspace_not_found";
    return missing;
  }
}

const kvs_call_runner* Context::find_call_runner(const kvs_engine* table) {
  if (!KVS_HAS(table, get_extension)) return nullptr;
  return static_cast<const kvs_call_runner*>(table->get_extension(table->ctx, KVS_CALL_RUNNER_ID));
}

void Context::add_loop(net::EventLoop* loop) {
  schedulers_.push_back(std::make_shared<Scheduler>(loop, this, schedulers_.size()));
  loop->add(schedulers_.back());
}

}  // namespace kvstore::api
