// Goal: a line has the facts of its request and no secret, whatever bytes the caller sends.
// Method: makes records as the engine does, and parses the file with an independent JSON parser.
#include "runtime/audit/record.hpp"

#include <kvstore/sdk/text/base64.hpp>

#include "fixture.hpp"
#include "plugin/slice.hpp"

namespace kvstore::node::runtime::audit_test {
namespace {

using Kind = kv::Op::Kind;
constexpr uint8_t kAllEvents = kAuditAuth | kAuditAdmin | kAuditDenied | kAuditWrite | kAuditRead;

kv::Op op(Kind kind, std::string key) {
  kv::Op out;
  out.kind = kind;
  out.range.key = std::move(key);
  if (kind == Kind::kPut) out.value = "SECRET";
  return out;
}

kv::Txn txn_of(std::vector<kv::Op> ops) {
  kv::Txn txn;
  txn.then_ops = std::move(ops);
  return txn;
}

void run_verb(AuditLog* log, Bytes verb, Bytes json, Bytes response = "{}") {
  kvs_result result{};
  result.json = plugin::to_slice(response);
  AuditRecord(log, "api", plain_call(), verb, json).finish(result);
}

}  // namespace

TEST_CASE_FIXTURE(Fixture, "a transaction is recorded once, with its caller and revision") {
  options.events = kAllEvents;
  AuditLog log(options, nullptr);
  kvs_call call = plain_call();
  call.remote_address = plugin::to_slice(Bytes("10.0.0.9:1"));
  call.credential = plugin::to_slice(Bytes("Bearer SECRET"));
  call.trace_id[15] = 0xab;
  kv::Txn txn = txn_of({op(Kind::kPut, "a")});
  txn.compares.emplace_back().range.key = "c";
  txn.else_ops.push_back(op(Kind::kTxn, ""));
  txn.else_ops[0].nested.push_back(txn_of({op(Kind::kDelete, "b")}));
  kvs_op_result deleted{};
  deleted.kind = KVS_OP_DELETE;
  kvs_result result{};
  result.revision = 7;
  result.ops = &deleted;
  result.op_count = 1;
  for (deleted.count = 0; deleted.count < 2; ++deleted.count) {
    const AuditRecord record(&log, "http", call, AuditAction::kTxn);
    record.set_user("app", "session");
    record.add(txn);
    record.finish(result);
    record.finish(result);
  }
  std::vector<Json> lines = finish(&log);
  REQUIRE(lines.size() == 2);
  CHECK(lines[0]["read_revision"] == 7);
  CHECK(!lines[0].contains("revision"));
  for (const char* name : {"ts", "ms"}) CHECK(lines[1].erase(name) == 1);
  CHECK(lines[1] == Json::parse(R"({"format":1,"node":"n1","seq":2,"from":"10.0.0.9:1",
    "api":"http","trace":"000000000000000000000000000000ab","do":"txn","ops":[{"op":"put","key":"a"},
    {"op":"delete","key":"b","else":true},{"op":"compare","key":"c"}],"user":"app",
    "via":"session","status":"ok","branch":"else","revision":7})"));
}

TEST_CASE_FIXTURE(Fixture, "each event selects its requests") {
  const std::pair<uint8_t, std::string> expected[] = {
      {kAuditAuth, "auth.login auth.role.grant "},
      {kAuditAdmin, "cluster.add unknown snapshot "},
      {kAuditWrite, "lease.revoke txn "},
      {kAuditRead, "auth.user.list cluster.status txn "},
      {kAuditDenied, "metrics upload "}};
  for (const auto& [event, names] : expected) {
    options.events = event;
    options.file += "x";
    AuditLog log(options, nullptr);
    for (const char* verb : {"auth.login", "auth.role.grant", "auth.user.list", "cluster.add",
                             "cluster.status", "health", "lease.revoke", "unknown"}) {
      run_verb(&log, verb, "{}");
    }
    AuditRecord(&log, "api", kvs_call{}, "cluster.status", "{}").finish();  // by the plugin
    const auto make = [&](AuditAction a) { return AuditRecord(&log, "api", plain_call(), a); };
    for (const Kind kind : {Kind::kPut, Kind::kGet}) {
      const AuditRecord record = make(AuditAction::kTxn);
      record.add(txn_of({op(kind, "k")}));
      record.finish();
    }
    make(AuditAction::kSnapshot).finish();
    make(AuditAction::kMetrics).finish();
    CHECK(!make(AuditAction::kMetrics).conclude(Status(Code::kDenied)).ok());
    const AuditRecord observed = make(AuditAction::kUpload);
    observed.would_refuse(Status(Code::kUnauthenticated));
    observed.finish();
    std::string found;
    for (const Json& line : finish(&log)) found += line["do"].get<std::string>() + " ";
    CHECK(found == names);
  }
}

TEST_CASE_FIXTURE(Fixture, "hostile names and keys cannot forge a line or a field") {
  options.events = kAllEvents;
  AuditLog log(options, nullptr);
  const std::string forged = "\"}\n{\"user\":\"root\\\r\x1b[2J\x7f\xc2\x85\xe2\x80\xa8 \xc3\xa4";
  std::string binary;
  for (int byte = 0; byte < 256; ++byte) binary.push_back(static_cast<char>(byte));
  kvs_call call = plain_call();
  call.remote_address = plugin::to_slice(binary);
  const AuditRecord record(&log, "api", call, AuditAction::kRead);
  record.set_user(forged, "key");
  for (const std::string& key : {forged, binary, std::string(5000, 'k')}) record.add_key(key);
  record.finish();
  run_verb(&log, forged, Json{{"name", std::string(5000, 'n')}}.dump());
  const std::vector<Json> lines = finish(&log);
  REQUIRE(lines.size() == 2);
  CHECK(lines[0]["user"] == forged);
  CHECK(lines[0]["ops"][0]["key"] == forged);
  CHECK(lines[0]["ops"][1]["key_base64"] == sdk::base64_encode(binary));
  CHECK(lines[0]["ops"][2]["key"] == std::string(1024, 'k'));
  CHECK(lines[0]["ops"][2]["key_bytes"] == 5000);
  CHECK(lines[1]["do"] == forged);
  CHECK(lines[1]["args"]["name"] == std::string(256, 'n'));
  for (const char* control : {"\r", "\x1b", "\x7f", "\xc2\x85", "\xe2\x80\xa8"})
    CHECK(read_file(options.file).find(control) == Bytes::npos);
}

TEST_CASE_FIXTURE(Fixture, "verbs show who got which permission, and no secret") {
  AuditLog log(options, nullptr);
  const char* role = R"({"name":"r","capabilities":["backup"],"permissions":[
    {"prefix":"app/","access":["read","write"]},{"start_base64":"/w==","access":["grant"]}]})";
  run_verb(&log, "auth.role.put", role);
  run_verb(&log, "auth.user.put", R"({"name":"u","roles":["r","r"],"password":"SECRET"})");
  run_verb(&log, "auth.user.put", R"({"name":"u","password":null})");
  run_verb(&log, "auth.key.create", R"({"label":"ci"})", R"({"id":5,"key":"SECRET"})");
  run_verb(&log, "auth.user.put", R"({"password_hash":"SECRET","name":{"a":"SECRET"}})");
  run_verb(&log, "auth.login", R"({"user":"u","password":"SECRET"})", R"({"token":"SECRET"})");
  run_verb(&log, "auth.login", R"({"user":"u","password":"SECRET)");
  run_verb(&log, "auth.key.delete", R"({"id":"SECRET","key":"SECRET","new":"SECRET"})");
  const std::vector<Json> lines = finish(&log);
  REQUIRE(lines.size() == 8);
  CHECK(lines[0]["args"] == Json::parse(role));
  CHECK(lines[1]["args"] == Json::parse(R"({"name":"u","roles":["r"],"password_change":"set"})"));
  CHECK(lines[2]["args"]["password_change"] == "removed");
  CHECK(lines[3]["result"] == Json{{"id", 5}});
  CHECK(read_file(options.file).find("SECRET") == Bytes::npos);
}

TEST_CASE_FIXTURE(Fixture, "sha256 replaces the keys of operations and permissions") {
  options.events = kAllEvents;
  options.hash_keys = true;
  AuditLog log(options, nullptr);
  const AuditRecord record(&log, "api", plain_call(), AuditAction::kWatch);
  record.add(kv::Range{kv::Range::Kind::kUntil, "abc", "SECRET"});
  record.finish();
  run_verb(&log, "auth.role.grant", R"({"name":"r","prefix_base64":"YWJj"})");
  const std::vector<Json> lines = finish(&log);
  const char* abc = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";  // FIPS 180
  CHECK(lines.at(0)["ops"][0]["start_sha256"] == abc);
  CHECK(lines.at(1)["args"]["prefix_sha256"] == abc);
  CHECK(read_file(options.file).find("SECRET") == Bytes::npos);
}

TEST_CASE_FIXTURE(Fixture, "long requests are shortened, and reads cannot hide a write") {
  options.events = kAllEvents;
  AuditLog log(options, nullptr);
  kv::Txn txn = txn_of(std::vector(20, op(Kind::kGet, std::string(200, 'k'))));
  txn.then_ops.push_back(op(Kind::kPut, "last"));
  for (const Code code : {Code::kOk, Code::kDenied}) {
    const AuditRecord record(&log, "api", plain_call(), AuditAction::kTxn);
    record.add(txn);
    CHECK(record.conclude(Status(code)).code() == code);
  }
  Json role = {{"permissions", std::vector(1001, Json{{"all", true}})}};
  for (int n = 0; n < 101; ++n) role["roles"].push_back(std::to_string(n));
  run_verb(&log, "auth.role.put", role.dump());
  std::vector<Json> lines = finish(&log);
  REQUIRE(lines.size() == 4);
  CHECK(lines[1]["continued"] == true);
  CHECK(lines[1]["ops"].size() == 5);
  CHECK(lines[1]["status"] == "ok");
  lines.erase(lines.begin() + 1);
  CHECK(lines[0]["ops"].size() == 16);
  CHECK(lines[0]["ops"][0]["key"] == "last");
  CHECK(lines[0]["omitted"] == 5);
  CHECK(lines[1]["cut"] == true);
  CHECK(!lines[1].contains("ops"));
  CHECK(lines[2]["args"]["permissions"].size() == 1000);
  CHECK(lines[2]["args"]["omitted"] == 1);
  CHECK(lines[2]["args"]["roles"].size() == 100);
}

TEST_CASE_FIXTURE(Fixture, "a reader has one line for all pages, and a refusal is its status") {
  AuditLog log(options, nullptr);
  const AuditRecord record(&log, "api", plain_call(), AuditAction::kRead);
  record.add(kv::Range{kv::Range::Kind::kPrefix, "a", ""});
  record.add(kv::Range{kv::Range::Kind::kUntil, "am", "b"});
  record.add(kv::Range{kv::Range::Kind::kFrom, "am", ""});
  for (const Code code : {Code::kNotFound, Code::kDenied, Code::kCancelled})
    CHECK(record.note(Status(code)).code() == code);
  record.finish(9);
  const Json line = finish(&log).at(0);
  CHECK(line["ops"] == Json::parse(R"([{"op":"get","prefix":"a"},{"op":"get","start":"am"}])"));
  CHECK(line["status"] == "denied");
  CHECK(line["read_revision"] == 9);
}

}  // namespace kvstore::node::runtime::audit_test
