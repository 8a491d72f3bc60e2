// Goal: import reads the exports of kvstore-client, Consul and etcd completely or not at all.
// Method: intact and damaged copies of those programs' output.
#include <fstream>

#include "cli_fixture.hpp"
#include "export_lines.hpp"
#include "import_reader.hpp"
#include "spool.hpp"

namespace kvstore::test::import_test {
namespace {

struct Reading {
  std::string entries;  // "1 key=value ", escaped where needed
  std::string error;    // empty: none
};

Reading read(const std::string& text, const cli::ImportReader::Rules& rules = {}) {
  std::istringstream in(text);
  Reading out;
  cli::ImportReader reader(in, rules);
  const auto error = reader.read([&](const cli::ImportEntry& entry) {
    out.entries += std::to_string(entry.number) + " " + entry.key + "=" + entry.value;
    if (entry.ttl.count() != 0) out.entries += " ttl " + std::to_string(entry.ttl.count());
    if (entry.lease != 0) out.entries += " lease " + std::to_string(entry.lease);
    if (entry.flags != 0) out.entries += " flags " + std::to_string(entry.flags);
    out.entries += "; ";
    return true;
  });
  out.error = error.value_or("");
  return out;
}

const std::string kVersions = R"("create_revision":1,"mod_revision":2,"version":2)";
const std::string kList = R"({"key":"a","value":"MQ==",)" + kVersions + "}\n" +
                          R"({"key_base64":"/w==","value":"",)" + kVersions + R"(,"ttl_ms":500})" +
                          "\n" + R"({"key":"c","value":"Mw==",)" + kVersions + R"(,"lease":7})" +
                          "\n";
const std::string kConsul = R"([
	{
		"key": "a/",
		"flags": 0,
		"value": ""
	},
	{
		"key": "a/b",
		"flags": 42,
		"value": "MQ=="
	}
])";
const std::string kEtcd =
    R"({"header":{"cluster_id":14841639068965178418,"member_id":1,"revision":4,"raft_term":2},)"
    R"("kvs":[{"key":"YQ==","create_revision":2,"mod_revision":2,"version":1,"value":"MQ=="},)"
    R"({"key":"Yg==","create_revision":3,"mod_revision":3,"version":1},)"
    R"({"key":"Yw==","create_revision":4,"mod_revision":4,"version":1,"value":"Mw==","lease":9}],)"
    R"("count":3})";

TEST_CASE("exports of three programs") {
  CHECK(read(kList).entries == "1 a=1; 2 \xff= ttl 500; 3 c=3 lease 7; ");
  CHECK(read(kConsul).entries == "1 a/=; 2 a/b=1 flags 42; ");
  CHECK(read(kEtcd).entries == "1 a=1; 2 b=; 3 c=3 lease 9; ");
  for (const std::string& text : {kList, kConsul, kEtcd}) {
    CHECK(read(text).error.empty());
    CHECK(read(text + "\n" + text).error.empty());
  }
  for (const char* empty : {"", " \n", "[]", R"({"header":{},"count":0})", R"({"header":{}})"}) {
    CHECK(read(empty).entries.empty());
    CHECK(read(empty).error.empty());
  }
}

TEST_CASE("a truncated export is an error unless it ends between lines") {
  for (const std::string& text : {kList, kConsul, kEtcd}) {
    for (size_t length = 1; length < text.size() - 1; ++length) {
      const std::string cut = text.substr(0, length);
      const bool whole_lines = text == kList && (cut.back() == '}' || cut.back() == '\n');
      CAPTURE(cut);
      CHECK(read(cut).error.empty() == whole_lines);
    }
  }
}

TEST_CASE("bad entries are reported with their position") {
  const std::pair<std::string, std::string> cases[] = {
      {kList + R"({"key":"d","value":"M"})",
       "entry 4, byte " + std::to_string(kList.size()) + ": field 'value' is not base64"},
      {R"([{"key":"a","flags":0,"value":"MQ==","namespace":"x"}])",
       "entry 1, byte 1: line 1, column 52: field 'namespace' is unknown"},
      {R"({"key":"a","value":null,"value_bytes":2000000})",
       "entry 1, byte 0: its value was omitted: export with list --all"},
      {R"({"items":[]})", "entry 1, byte 0: this is a page of keys: export with list --all"},
      {R"({"key":"a"})", "entry 1, byte 0: it has no value"},
      {R"([{"flags":0,"value":""}])", "entry 1, byte 1: it has no key"},
      {R"(["a"])", "entry 1, byte 4: expected an object with a key and a value"},
      {R"([{"key":["a"],"value":""}])",
       "entry 1, byte 1: line 1, column 9: field 'key' has the wrong type"},
  };
  for (const auto& [text, error] : cases) CHECK(read(text).error == error);
  CHECK(read("key,value\n").error.find("entry 1, byte ") == 0);
}

TEST_CASE("other forms of the exports") {
  for (
      const char* text :
      {R"([{"key":"a","value":"MQ==","create_revision":2}])", R"({"key":"a","text":"1"})",
       R"({"header":{"revision":"4"},"kvs":[{"key":"YQ==","version":"1","value":"MQ=="}],"count":"1"})",
       R"({"kvs":[{"key":"YQ==","value":"MQ=="}],"count":9})",  // filtered with jq
       R"([{"LockIndex":0,"Key":"a","Flags":0,"Value":"MQ==","CreateIndex":7,"ModifyIndex":7}])"}) {
    CHECK(read(text).entries + read(text).error == "1 a=1; ");
  }
  CHECK(read(R"([{"Key":"a/","Value":null,"Session":"adf4"}])").entries == "1 a/= lease 1; ");
}

TEST_CASE("inputs that would be misread are refused with the cause") {
  const std::string kvs = R"({"kvs":[{"key":"YQ==","value":"MQ=="}],)";
  const std::string page = kvs + R"("more":true,"count":2})";
  const std::string keys_only = R"({"kvs":[{"key":"YQ=="}]})";
  const std::pair<std::string, const char*> cases[] = {
      {page, "the dump has 1 of 2 keys"},
      {page + kvs + R"("count":7})", "the dump has 1 of 2 keys"},
      {kEtcd + keys_only, "no entry has a value"},
      {kList + R"({"key":"a","key":"b"})", "line 4, column 16: the key \"key\" appears twice"},
      {kvs + R"("kvs":[]})", "appears twice"},
      {R"({"key":"a","value":"","text":"1"})", "two values"},
      {R"({"key":"a","key_base64":"Yg==","value":""})", "two keys"},
      {R"({"key":"YQ==",)" + kVersions + R"(,"value":"MQ=="})", "an entry of etcd"},
      {R"({"header":)" + std::string(100, '['), "nested too deeply"},
      {"\x1F\x8B\x08", "not valid JSON in UTF-8"},
      {"a\n1\n", "etcdctl get --prefix"},
      {std::string(300'000, '\n') + R"({"key":"a",})", "line 300001, column 12"},
  };
  for (const auto& [text, cause] : cases) {
    const std::string error = read(text).error;
    CAPTURE(error);
    CHECK(error.find(cause) != error.npos);
  }
  CHECK(read(page + kvs + R"("count":1})").error == "");
  CHECK(read(page, {.allow_partial = true}).error == "");
  CHECK(read(keys_only, {.allow_keys_only = true}).entries == "1 a=; ");
  CHECK(read(R"({"key":")" + std::string(1 << 20, 'k'), {.entry_bytes_max = 9}).error ==
        "entry 1 has more than 9 bytes");
}

TEST_CASE("a marked export is refused wherever it is cut") {
  for (int keys = 1; keys <= 5; ++keys) {
    std::ostringstream out;
    cli::ExportWriter writer(out);
    client::Item item;
    item.key = "k";
    for (int i = 0; i < keys; ++i) writer.add(item);
    writer.finish(/*complete=*/true);
    const std::string text = out.str();
    CHECK(read(text + text).error == "");
    for (size_t length = 1; length < text.size() - 1; ++length)
      CHECK(read(text.substr(0, length)).error != "");
    // The first mark lies on each side of the end of the reader's buffer.
    const std::string first = text.substr(0, text.find('\n'));
    for (size_t rest = 0; keys == 2 && rest < 5; ++rest)
      CHECK(read(std::string((256 << 10) - first.size() + rest, '\n') + first).error != "");
  }
}

TEST_CASE("a stream that exceeds the spool loses no byte") {
  std::string text;
  for (int i = 0; i < 150'000; ++i) text += std::to_string(i);
  std::istringstream source(text);
  cli::Spool spool(source);
  CHECK(!spool.fill(300'000).ok());
  CHECK(std::string(std::istreambuf_iterator<char>(&spool), {}) == text);
}

TEST_CASE("a malformed transaction file is not sent") {
  ScriptedServer server([](const SeenRequest&) { return json_reply(200, "{}"); });
  const auto error = [&](const char* text) {
    return run_cli({"--server", server.url(), "txn", "-"}, text).err;
  };
  CHECK(error("{\"then\": [{},\n]}")
            .find("line 2, column 1: the file is not valid JSON in UTF-8: unexpected ']'") !=
        std::string::npos);
  CHECK(error(R"({"then": [], "then": []})").find("appears twice") != std::string::npos);
  CHECK(server.requests().empty());
}

// Answers a batch as a server that has the key "old" (b2xk in base64).
Reply batch_reply(const SeenRequest& request) {
  const auto document = nlohmann::json::parse(request.body);
  nlohmann::json results = nlohmann::json::array();
  bool failed = false;
  for (const auto& put : document["operations"]) {
    const bool refused = put.value("if_absent", false) && put["key_base64"] == "b2xk";
    failed |= refused;
    results.push_back(refused
                          ? nlohmann::json::parse(
                                R"({"op":"put","status":412,"error":{"code":"precondition_failed",)"
                                R"("message":"it exists","retryable":false,"committed":"no"}})")
                          : nlohmann::json{{"op", "put"}, {"status", 200}, {"mod_revision", 9}});
  }
  return json_reply(failed ? 207 : 200, nlohmann::json{{"results", results}}.dump());
}

std::string line_of(const std::string& key, const std::string& value = "MQ==") {
  return R"({"key":")" + key + R"(","value":")" + value + "\"}\n";
}

TEST_CASE("import writes batches, and keeps what exists when asked to") {
  ScriptedServer server(batch_reply);
  std::string input = line_of("old");
  for (int i = 0; i < 1500; ++i) input += line_of("k" + std::to_string(i));
  auto result = run_cli({"--server", server.url(), "import", "-"}, input);
  CHECK(result.code == 0);
  CHECK(result.out == "OK 1501 keys written\n");
  CHECK(server.requests().size() == 2);
  result = run_cli({"--server", server.url(), "import", "-", "--keep-existing"}, input);
  CHECK(result.out == "OK 1500 keys written, 1 kept\n");
  result = run_cli({"--server", server.url(), "import", "-", "--skip", "1500"}, input);
  CHECK(result.out == "OK 1 keys written\n");
}

TEST_CASE("a bad file changes nothing, and a bad stream says how to continue") {
  ScriptedServer server(batch_reply);
  std::string input;
  for (int i = 0; i < 1500; ++i) input += line_of("k" + std::to_string(i));
  input += "{\"key\":";
  const std::string path = "import-test.ndjson";
  std::ofstream(path) << input;
  auto result = run_cli({"--server", server.url(), "import", path});
  std::remove(path.c_str());
  CHECK(result.code == 5);
  CHECK(result.err.find("entry 1501, byte ") != std::string::npos);
  CHECK(result.err.find("nothing was written") != std::string::npos);
  CHECK(server.requests().empty());
  CHECK(run_cli({"--server", server.url(), "import", "-"}, input).code == 5);
  CHECK(server.requests().empty());
  ::setenv("TMPDIR", "/nowhere", 1);
  result = run_cli({"--server", server.url(), "import", "-"}, input);
  ::unsetenv("TMPDIR");
  CHECK(result.code == 5);
  CHECK(result.err.find("without being checked") != std::string::npos);
  CHECK(result.err.find("entry 1501, byte ") != std::string::npos);
  CHECK(result.err.find("--skip 1000") != std::string::npos);
}

TEST_CASE("keys of leases are left out and counted") {
  ScriptedServer server(batch_reply);
  const auto result = run_cli({"--server", server.url(), "import", "-", "--revision=1"}, kEtcd);
  CHECK(result.code == 0);
  CHECK(result.out == "OK 2 keys written\n");
  CHECK(result.err == "1 keys were skipped: they belong to leases in the source cluster\n");
}

}  // namespace
}  // namespace kvstore::test::import_test
