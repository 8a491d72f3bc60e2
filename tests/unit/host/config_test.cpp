// Goal: a configuration is merged from its sources, checked, and refused with one line that names
// source, location, problem and remedy.
// Method: small documents through ConfigBuilder; messages are compared as a whole.
#include "host/config.hpp"

#include <cstdlib>
#include <filesystem>
#include <string>

#include <doctest/doctest.h>

#include "support/temp_dir.hpp"

namespace kvstore::config_test {
using host::Config;
using host::ConfigBuilder;

namespace {

// The message for a file called a.json.
std::string fault(const std::string& json) {
  ConfigBuilder builder;
  Status status = builder.add_text("a.json", json);
  if (status.ok()) status = builder.finish("/opt/bin").status();
  CHECK(status.code() != Code::kInternal);
  CHECK(status.message().find('\n') == std::string::npos);
  return status.message();
}

// The message for a setting on top of {"node_id": "n"}.
std::string set_fault(const std::string& path, const std::string& value) {
  ConfigBuilder builder;
  REQUIRE(builder.add_text("a.json", R"({"node_id": "n"})").ok());
  Status status = builder.set("--set", path, value);
  if (status.ok()) status = builder.finish("/opt/bin").status();
  return status.message();
}

Config with(const std::string& path, const std::string& value) {
  ConfigBuilder builder;
  REQUIRE(builder.add_text("a.json", R"({"node_id": "n"})").ok());
  Status status = builder.set("--set", path, value);
  INFO(status.to_string());
  REQUIRE(status.ok());
  return builder.finish("/opt/bin").value();
}

}  // namespace

TEST_CASE("only the name is required") {
  ConfigBuilder builder;
  REQUIRE(builder.add_text("a.json", R"({"node_id": "node7"})").ok());
  Config c = builder.finish("/opt/bin").value();
  CHECK(c.data_dir == "data/node7");
  CHECK(c.plugin_dir == "/opt/lib/kvstore/plugins");
  CHECK(c.log.plugin.empty());
  CHECK(c.state.plugin.empty());
  REQUIRE(c.apis.size() == 1);
  CHECK(c.apis[0].name == "api-http");
  CHECK(c.apis[0].listen == "127.0.0.1:8081");
  CHECK(c.warnings.empty());
  CHECK(
      fault("{}") ==
      "/node_id: this node has no name; add --node-id NAME, or \"node_id\" in the file given with "
      "--config");
}

TEST_CASE("later sources win, key by key") {
  ConfigBuilder builder;
  REQUIRE(builder
              .add_text("a.json", R"({"node_id": "n", "raft": {"heartbeat_ms": 50,
    "disk_stall_ms": 900}, "storage": {"plugin": "storage-sqlite", "options": {"x": 1}}})")
              .ok());
  REQUIRE(builder.set("--set", "raft.heartbeat_ms", "60").ok());
  REQUIRE(builder.set("--set", "storage.options.y", "[2]").ok());
  REQUIRE(builder.set("--set", "state.plugin", "storage-leveldb").ok());
  REQUIRE(builder.set("--set", "bootstrap", "true").ok());
  Config c = builder.finish("/opt/bin").value();
  CHECK(c.raft.heartbeat_ms == 60);
  CHECK(c.raft.disk_stall_ms == 900);
  CHECK(c.log.plugin == "storage-sqlite");
  CHECK(c.log.options_json == R"({"x":1,"y":[2]})");
  CHECK(c.state.plugin == "storage-leveldb");
  CHECK(c.state.options_json == R"({"x":1,"y":[2]})");
  CHECK(c.bootstrap);
}

TEST_CASE("settings reach into roles and lists that the file does not mention") {
  CHECK(with("log.options.a", "1").log.plugin.empty());
  CHECK(with("log.options.a", "1").log.options_json == R"({"a":1})");
  CHECK(with("transport.options.a", "x").transport.options_json == R"({"a":"x"})");
  CHECK(with("apis.0.listen", "127.0.0.1:99").apis[0].listen == "127.0.0.1:99");
  CHECK(with("apis", "[]").apis.empty());
  CHECK(with("peers.0", "10.0.0.1:7001").peers == std::vector<std::string>{"10.0.0.1:7001"});
  CHECK(with("node_id", "123").node_id == "123");  // looks like a number
  CHECK(set_fault("apis.3.listen", "x") ==
        "--set: apis.3.listen: \"3\" is not an index in 0..1 for this list");
  CHECK(set_fault("node_id.x", "1") ==
        "--set: node_id.x: \"x\" is under a key that is not an object");
  CHECK(set_fault("raft..x", "1") == "--set: raft..x: the key has an empty component");
  CHECK(set_fault("raft.heartbeat_ms", "soon") ==
        "--set: /raft/heartbeat_ms: invalid duration \"soon\"; use a value such as 500ms or 24h");
}

TEST_CASE("history.keep accepts only its two modes") {
  CHECK(with("history.keep", "until_compacted").history.keep == "until_compacted");
  CHECK(set_fault("history.keep", "always").find("must be one of") != std::string::npos);
}

TEST_CASE("the http port goes to the first api-http, which is added when there is none") {
  ConfigBuilder builder;
  REQUIRE(builder
              .add_text("a.json", R"({"node_id": "n", "apis": [
    {"plugin": "/x/other.so", "listen": "127.0.0.1:1"},
    {"plugin": "/x/api-http.so", "listen": "[::1]:2"}]})")
              .ok());
  REQUIRE(builder.set_http_port("--http-port", 9000).ok());
  Config c = builder.finish("/opt/bin").value();
  CHECK(c.apis[0].listen == "127.0.0.1:1");
  CHECK(c.apis[1].listen == "[::1]:9000");
  CHECK(c.apis[1].name == "api-http");

  ConfigBuilder none;
  REQUIRE(none.add_text("a.json", R"({"node_id": "n", "apis": []})").ok());
  REQUIRE(none.set_http_port("--http-port", 9000).ok());
  CHECK(none.finish("/opt/bin").value().apis[0].listen == "127.0.0.1:9000");
}

TEST_CASE("JSON syntax errors report their position") {
  CHECK(fault("{\n  \"node_id\": nope\n}").find("a.json: line 2, column ") == 0);
  CHECK(fault("{\n  \"node_id\": nope\n}").find("not valid JSON") != std::string::npos);
  CHECK(fault("").find("a.json: line 1, column 1: the file is not valid JSON") == 0);
  CHECK(fault("[]") == "a.json: /: must be a JSON object { ... }");
}

TEST_CASE("invalid keys, types and values report the location and a remedy") {
  CHECK(fault(R"({"node_idd": "n"})") ==
        "a.json: /: unknown key \"node_idd\"; did you mean \"node_id\"?");
  CHECK(fault(R"({"node_id": "n", "raft": {"hartbeat_ms": 1}})") ==
        "a.json: /raft: unknown key \"hartbeat_ms\"; did you mean \"heartbeat_ms\"?");
  CHECK(fault(R"({"node_id": "n", "state_sync": {"zzzzzzzzz": 1}})") ==
        "a.json: /state_sync: unknown key \"zzzzzzzzz\"; remove it, or use one of: bytes, "
        "interval_ms");
  CHECK(fault(R"({"node_id": 5})") == "a.json: /node_id: must be a string, got an integer 5");
  CHECK(fault(R"({"node_id": "n", "raft": []})") ==
        "a.json: /raft: must be an object, got an array []");
  CHECK(fault(R"({"node_id": "n", "raft": {"heartbeat_ms": 5}})") ==
        "a.json: /raft/heartbeat_ms: must be 10..10000, got 5");
  CHECK(fault(R"({"node_id": "n", "raft": {"heartbeat_ms": 50.5}})") ==
        "a.json: /raft/heartbeat_ms: must be an integer 10..10000, got a number 50.5");
  CHECK(fault(R"({"node_id": "n", "transport": {"options": {}}})") ==
        "a.json: /transport: the key \"plugin\" is missing; add it");
  CHECK(fault(R"({"node_id": "n", "apis": [{"plugin": "x", "listen": "127.0.0.1:1"},
                                           {"plugin": "x"}]})") ==
        "a.json: /apis/1: the key \"listen\" is missing; add it");
  CHECK(fault(R"({"node_id": "no spaces"})") ==
        "a.json: /node_id: is \"no spaces\", which does not match the pattern "
        "^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$");
  CHECK(fault(R"({"node_id": "n", "log_level": "loud"})")
            .find("a.json: /log_level: \"loud\" is not a log level; use trace") == 0);
}

TEST_CASE("a newer format is refused before any other problem of the file") {
  CHECK(fault(R"({"format": 1, "node_id": "n"})").empty());
  CHECK(fault(R"({"a_new_key": 1, "format": 2, "storage": 1, "log": 1})") ==
        "a.json: /format: the file has format 2 and was written for a newer version of kvstore; "
        "install that version, or use a file of format 1");
  for (const std::string format : {"0", "-1", "1.5", "\"1\"", "null"})
    CHECK(fault(R"({"format": )" + format + "}").starts_with("a.json: /format: "));
  CHECK(set_fault("format", "2").starts_with("--set: /format: "));
}

TEST_CASE("the storage shorthand") {
  CHECK(fault(R"({"node_id": "n", "storage": {"plugin": "x"}, "state": {"plugin": "y"}})") ==
        "a.json: /storage: is shorthand for log and state, but state is also set; remove one of "
        "them");
}

TEST_CASE("addresses") {
  CHECK(fault(R"({"node_id": "n", "bind_address": "7001"})")
            .find("a.json: /bind_address: \"7001\" is not host:port") == 0);
  CHECK(fault(R"({"node_id": "n", "bind_address": "0.0.0.0:7001"})") ==
        "a.json: /bind_address: \"0.0.0.0:7001\" listens on every address; set advertise_address "
        "to the one that other nodes should use");
  CHECK(fault(R"({"node_id": "n", "advertise_address": "0.0.0.0:7001"})") ==
        "a.json: /advertise_address: \"0.0.0.0:7001\" is not an address that others can connect "
        "to; use a specific host and port");
  CHECK(fault(R"({"node_id": "n", "peers": ["a:1", "b:0"]})").find("a.json: /peers/1: ") == 0);
  CHECK(fault(R"({"node_id": "n", "apis": [{"plugin": "x", "listen": "nowhere"}]})")
            .find("a.json: /apis/0/listen: ") == 0);

  // The advertised address and the bind address may come from different sources.
  ConfigBuilder builder;
  REQUIRE(builder.add_text("a.json", R"({"node_id": "n", "bind_address": "0.0.0.0:7001"})").ok());
  REQUIRE(builder.set("--advertise-address", "advertise_address", "10.0.0.1:7001").ok());
  CHECK(builder.finish("/opt/bin"));

  CHECK(host::parse_address("[::1]:80").value().host == "::1");
  CHECK(host::parse_address("db.example.com:65535").value().port == 65535);
  for (const char* bad : {"", ":", ":80", "a", "a:", "a:x", "a:65536", "a:-1", "::1:80", "[]:1",
                          "a b:1", "http://a:1", "[a[b]:1", "[a]b]:1"}) {
    CAPTURE(bad);
    CHECK(host::parse_address(bad).status().code() == Code::kInvalid);
  }
}

TEST_CASE("constraints between keys") {
  CHECK(fault(R"({"node_id": "n", "raft": {"heartbeat_ms": 400}})") ==
        "a.json: /raft/election_timeout_ms: 700 is less than two heartbeats of 400 ms; raise it or "
        "lower heartbeat_ms");
  CHECK(fault(R"({"node_id": "n", "apis": [{"plugin": "x", "listen": "127.0.0.1:1"},
                                           {"plugin": "x", "listen": "127.0.0.1:2"}]})") ==
        "a.json: /apis/1/name: two APIs are named \"x\"; give each a unique name");
  CHECK(with("apis.0.keyspace", "events").apis[0].keyspace == "events");
  CHECK(fault(R"({"node_id": "n", "apis": [{"plugin": "x", "listen": "a:1", "keyspace": "K"}]})") ==
        "a.json: /apis/0/keyspace: \"K\" is not the name of a keyspace: use 1 to 63 lower-case "
        "letters, digits and inner hyphens, such as 'k8s-events'");
  CHECK(fault(R"({"node_id": "n", "apis": [{"plugin": "x", "listen": "127.0.0.1:7001"}]})") ==
        "a.json: /apis/0/listen: \"127.0.0.1:7001\" is already in use; choose another port");
  ConfigBuilder builder;
  REQUIRE(builder.add_text("a.json", R"({"node_id": "n"})").ok());
  REQUIRE(builder.set("KVSTORE_SET raft.heartbeat_ms", "raft.heartbeat_ms", "9999").ok());
  CHECK(
      builder.finish("/opt/bin").status().message().find("KVSTORE_SET raft.heartbeat_ms: /raft") ==
      0);
}

TEST_CASE("a rate limit that can never apply causes a warning") {
  using Warnings = std::vector<std::string>;
  const auto warnings = [](const char* limits) { return with("load.limits", limits).warnings; };
  CHECK(warnings(R"([{"user": "a", "keyspace": "k"}, {"user": "a"}, {"role": "r"}, {}])").empty());
  CHECK(warnings(R"([{"user": "b"}, {"role": "r"}, {"role": "r", "user": "a"}])") ==
        Warnings{"/load/limits/2 never applies, because /load/limits/1 matches its clients first"});
  CHECK(warnings(R"([{"user": "*"}])") ==
        Warnings{"/load/limits/0: \"*\" is not a wildcard; omit the field to match everyone"});
}

TEST_CASE("files that cannot be read") {
  ConfigBuilder builder;
  CHECK(builder.add_file("/nowhere/x.json").to_string() ==
        "not_found: /nowhere/x.json: cannot be read: No such file or directory");
  CHECK(builder.add_file("/tmp").code() == Code::kIo);
}

TEST_CASE("options of a plugin are checked against its schema") {
  const char* schema = R"({"type": "object", "properties": {
    "mode": {"enum": ["a", "b"]},
    "list": {"type": "array", "items": {"type": "integer", "minimum": 0, "maximum": 9}}}})";
  CHECK(host::validate_options(schema, R"({"mode": "a", "other": 1})", "x").ok());
  CHECK(host::validate_options(schema, "", "x").ok());
  CHECK(host::validate_options(schema, R"({"mode": "c"})", "x").message() ==
        "x/mode: must be one of [\"a\",\"b\"], got \"c\"");
  CHECK(host::validate_options(schema, R"({"list": [1, 12]})", "x").message() ==
        "x/list/1: must be 0..9, got 12");
  CHECK(host::validate_options("[", "{}", "x").code() == Code::kInternal);
  CHECK(host::validate_options(R"({"type": "bogus"})", "{}", "x").code() == Code::kInternal);
}

TEST_CASE("a file that is not plain JSON is refused with the cause and the line") {
  using namespace std::string_literals;
  const std::pair<std::string, const char*> cases[] = {
      {"{\"auth\": {\"required\": true},\n \"auth\": {}}",
       "line 2, column 2: the key \"auth\" appears twice"},
      {R"({"log": {"options": {"a": [{"b": 1, "\u0062": 2}]}}})", "the key \"b\" appears twice"},
      {"{\n// name\n}", "line 2, column 1: the file is not valid JSON in UTF-8: invalid literal"},
      {"{\"peers\": [\"a:1\",\n]}",
       "line 2, column 1: the file is not valid JSON in UTF-8: unexpected ']'"},
      {"{\"data_dir\": \"caf\xE9/\"}", "ill-formed UTF-8"},
      {"# name\nnode_id: n\n", "not valid JSON in UTF-8"},
      {"\xFF\xFE{\0}\0"s, "not valid JSON in UTF-8"},
      {"{\0}\0"s, "not valid JSON in UTF-8"},
      {"\x1F\x8B\x08", "not valid JSON in UTF-8"},
      {"\xEF\xBB\xBF\r\n", "unexpected end of input"},
      {R"({"history.keep_ms": 1})", R"(write "history": {"keep_ms": ...})"},
      {"{\"x\":" + std::string(100'000, '[') + std::string(100'000, ']') + '}', "64 levels"},
  };
  for (const auto& [text, cause] : cases) {
    const std::string message = fault(text);
    CAPTURE(message);
    CHECK(message.find(cause) != message.npos);
  }
  CHECK(fault(R"({"$schema": "a:\"[", "node_id": "n", "log": {"options": {"node_id": 1}}})") == "");
  CHECK(set_fault("auth", R"({"required":true,"required":false})").find("twice") !=
        std::string::npos);
  CHECK(ConfigBuilder().add_file("/dev/zero").message() ==
        "/dev/zero: has more than 4194304 bytes");
}

TEST_CASE("durations and sizes may have a unit") {
  const Config c = with("history", R"({"keep_ms": "24h", "bytes_max": "1GiB"})");
  CHECK(c.history.keep_ms == 86'400'000);
  CHECK(c.history.bytes_max == 1 << 30);
  CHECK(with("auth.stale_ms_max", "1m30s").auth.stale_ms_max == 90'000);
  CHECK(with("raft.heartbeat_ms", "\"50\"").raft.heartbeat_ms == 50);
  CHECK(with("audit.files_max", "010").audit.files_max == 10);
  CHECK(with("node_id", "010").node_id == "010");
  CHECK(set_fault("raft.heartbeat_ms", "1h") ==
        "--set: /raft/heartbeat_ms: must be 10..10000, got 3600000");
  for (const char* wrong : {"1.5", "1GiB", "-1s", ""})
    CHECK(set_fault("history.keep_ms", wrong) != "");
  CHECK(set_fault("history.bytes_max", "1G").find("invalid size") != std::string::npos);
}

TEST_CASE("a path may begin with the home directory") {
  const test::TempDir folder;
  const auto before = std::filesystem::current_path();
  std::filesystem::current_path(folder.path());
  ::setenv("HOME", "/home/ann", 1);
  CHECK(with("data_dir", "~/kv").data_dir == "/home/ann/kv");
  CHECK(with("tls.dir", "~").tls.dir == "/home/ann");
  CHECK(with("audit.file", "~/a~").audit.file == "/home/ann/a~");
  CHECK(with("encryption.key", "file:~/k").encryption.key == "file:/home/ann/k");
  CHECK(with("apis.0.options", R"({"ui_dir":"~/ui","x":"~/"})").apis[0].options_json ==
        R"({"ui_dir":"/home/ann/ui","x":"~/"})");
  for (const char* path : {"~bob/kv", "$HOME/kv"})
    CHECK(set_fault("data_dir", path).starts_with("/data_dir: cannot expand"));
  // An earlier version has put the node's data there.
  std::filesystem::create_directories("~/kv");
  CHECK(with("data_dir", "~/kv").data_dir == "~/kv");
  CHECK(with("data_dir", "~/kv").warnings.size() == 1);
  std::filesystem::current_path(before);
}

TEST_CASE("an address with a scheme is refused with the remedy") {
  CHECK(set_fault("initial_members.0", "n=http://127.0.0.1:1").find("remove http://") !=
        std::string::npos);
}

TEST_CASE("changed keys are named") {
  const Config before = with("raft.heartbeat_ms", "50");
  Config after = with("raft.heartbeat_ms", "60");
  CHECK(host::changed_keys(before, before).empty());
  after.peers = {"a:1"};
  after.log_file = before.node_id;
  CHECK(host::changed_keys(before, after) ==
        std::vector<std::string>{"log_file", "peers", "raft.heartbeat_ms"});
}

}  // namespace kvstore::config_test
