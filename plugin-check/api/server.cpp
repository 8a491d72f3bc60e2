#include "api/server.hpp"

#include <atomic>

#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/slice.hpp>

#include "plugin/open.hpp"

namespace kvstore::check::api {
namespace {

// A healthy cluster of one node, as VERBS.md describes it.
constexpr const char* kClusterStatus = R"({
  "cluster_name": "check", "cluster_id": "00000000000000000000000000000001", "term": 7,
  "commit_index": 1, "applied_index": 1, "first_index": 1, "last_index": 1, "revision": 1,
  "compacted_revision": 0, "db_bytes": 0, "feature_level": 5, "source": "leader",
  "node": {"node_id": "node1", "id": "0000000000000001", "role": "leader", "version": "0",
           "address": "127.0.0.1:1", "api_addresses": {}, "plugins": []},
  "leader": {"node_id": "node1", "id": "0000000000000001", "address": "127.0.0.1:1",
             "api_address": ""},
  "members": [{"node_id": "node1", "id": "0000000000000001", "address": "127.0.0.1:1",
               "role": "voter", "is_leader": true, "match_index": 1, "lag": 0, "healthy": true,
               "space_low": false, "state": "replicate"}]})";
constexpr const char* kHealth =
    R"({"status": "ok", "node_id": "node1", "role": "leader", "checks": {}})";

Scripted verb_response(const char* json) {
  Scripted response;
  response.json = json;
  response.at_any_time = true;
  return response;
}

void log_or_fail(const kvs_host*, int32_t level, const char* file, uint32_t line, const char* text,
                 size_t len) noexcept {
  KIT_REQUIRE(level != KVS_LEVEL_PLUGIN_BUG, std::string(text, len));
  test_host()->log(test_host(), level, file, line, text, len);
}

// Gives each server of a case different words.
uint64_t next_seed(const Context& context) {
  static std::atomic<uint64_t> count{0};
  return context.seed + count++;
}

}  // namespace

Server::Server(Context& context, ServerOptions options)
    : context_(context),
      options_(std::move(options)),
      host_(*test_host()),
      table_(context.plugin.api),
      random_(next_seed(context)) {
  require_commands(context, options_.needs);
  fail_without_unwinding();
  host_.log = log_or_fail;
  engine.set_stale_readers_ready(true);
  engine.set_control("cluster.status", verb_response(kClusterStatus));
  engine.set_control("health", verb_response(kHealth));
  engine.intercept([this](const DataCall& call) { return on_call(call); });
  if (!options_.open) return;
  kvs_error err = sdk::make_error();
  const kvs_status status = try_open({test_host(), context.config, &err, {}});
  expect_ok("open()", status, message_of(err));
  if (options_.start) start();
}

Server::~Server() {
  stop();
  if (api_ != nullptr) table_->close(api_);
  KIT_REQUIRE(engine.violations().empty(), "the engine was misused: " + engine.violations());
}

kvs_status Server::try_open(const Trial& trial) {
  kvs_api_options o{};
  o.struct_size = sizeof o;
  o.flags = options_.flags;
  o.name = sdk::slice("check");
  o.listen_address = sdk::slice(options_.listen);
  o.config_json = sdk::slice(trial.config);
  o.engine = engine.table();
  o.node_name = sdk::slice("node1");
  if (!options_.checked) return table_->open(trial.host, trial.place(o), &api_, trial.err);
  const plugin::Contract contract(&host_, context_.plugin.manifest->id, "api");
  return plugin::open_checked(&table_, trial.host, o, contract, &api_, trial.err);
}

kvs_status Server::try_start(kvs_error* err) {
  const kvs_status status = table_->start(api_, err);
  started_ = status == KVS_OK;
  return status;
}

void Server::start() {
  expect_call("start()", KVS_OK, [&](kvs_error* err) { return try_start(err); });
  expect_ok("bound_address()", table_->bound_address(api_, sdk::append_to_string, &address_));
}

void Server::stop() {
  if (!std::exchange(started_, false)) return;
  {
    const Watchdog watchdog("a completion or a watch callback to return; they must not block");
    engine.drain();
  }
  table_->stop(api_);
  engine.forbid_calls();
}

std::string Server::word(size_t bytes) {
  constexpr std::string_view kAlphabet = "abcdefghijklmnopqrstuvwxyz0123456789";
  std::string text = "w";
  while (text.size() < bytes) text += kAlphabet[random_() % kAlphabet.size()];
  return text;
}

void Server::expect_put(const std::string& key) {
  const std::string value = word();
  client(kPut, key, value).expect_success();
  KIT_REQUIRE(engine.has(key), "--put-command succeeded, but the engine does not have the key " +
                                   show(key) + "; the command must write $VALUE to $KEY");
  expect_equal("the value that the engine stored", engine.value_of(key), value);
}

void Server::expect_get(const std::string& key) {
  const std::string value = word();
  engine.put(key, value);
  const Client get = client(kGet, key);
  get.expect_success();
  KIT_REQUIRE(get.printed(value),
              "the key has the value " + show(value) + ", but " + get.describe());
}

std::vector<DataCall> Server::calls() const {
  std::lock_guard lock(mutex_);
  return calls_;
}

std::vector<DataCall> Server::writes() const {
  std::vector<DataCall> all = calls();
  std::erase_if(all, [](const DataCall& call) { return !call.writes; });
  return all;
}

void Server::plan(Plan next) {
  std::lock_guard lock(mutex_);
  plan_ = std::move(next);
}

bool Server::plan_is_used() const {
  std::lock_guard lock(mutex_);
  return !plan_;
}

std::optional<Scripted> Server::on_call(const DataCall& call) {
  std::lock_guard lock(mutex_);
  calls_.push_back(call);
  if (!plan_ || plan_->write != call.writes) return std::nullopt;
  if (plan_->hold) engine.hold();
  return std::exchange(plan_, std::nullopt)->response;
}

}  // namespace kvstore::check::api
