// Goal: while auth is on, a command has an effect only if the rules at its log position allow it.
// Method: commands with callers are applied to a state machine on a memory store.
#include "kv_testing.hpp"
#include "support/sample_rules.hpp"

namespace kvstore::kv::test::access_test {
namespace {

using namespace kvstore::test;
using auth::Caller;
using auth::Mode;

struct Secured : Machine {
  explicit Secured(Mode mode = Mode::kOn, const Limits& all = {}) : Machine(all) {
    apply(RaiseLevel{kFeatureLevelFloor});
    REQUIRE(apply(sample_rules(mode)).code == Code::kOk);
  }

  uint64_t rules_stamp() const { return machine->rules_stamp(); }
  // A caller whose request was allowed by the current rules.
  Caller checked(uint64_t user) const { return {user, 0, 0, rules_stamp()}; }

  std::vector<CommandResult> batch(const std::vector<std::pair<Caller, Command>>& commands) {
    std::vector<std::string> encoded;
    for (const auto& [caller, command] : commands)
      encoded.push_back(encode_command(command, caller));
    std::vector<LogEntry> entries;
    for (const std::string& bytes : encoded)
      entries.push_back({1, ++index, LogEntry::Kind::kCommand, bytes});
    std::vector<CommandResult> results;
    REQUIRE(machine->apply(entries, &results).ok());
    return results;
  }
  CommandResult as(const Caller& caller, const Command& command) {
    return batch({{caller, command}})[0];
  }
  // Sends the command without an earlier check.
  Code code(uint64_t user, const Command& command) { return as({user}, command).code; }

  template <typename... Records>
  void change(Mode mode, const Records&... records) {
    const auth::Change next = rules_change(rules_stamp(), mode, records...);
    REQUIRE(as(checked(kRootUser), next).code == Code::kOk);
  }
  void erase(const std::string& key) {
    auth::Change next = rules_change(rules_stamp(), Mode::kOn);
    next.deletes = {key};
    REQUIRE(as(checked(kRootUser), next).code == Code::kOk);
  }
};

Txn once(const std::string& id, Op op, uint64_t fingerprint = 1) {
  Txn out = txn({std::move(op)});
  out.request = RequestId{"", id, {fingerprint, 0}};
  return out;
}

TEST_CASE("access: the rules are stored, and survive a restart and a snapshot") {
  Secured m;
  const uint64_t revision = m.machine->revision();
  m.erase("auth/user/bob");
  CHECK(m.machine->revision() == revision);
  m.reopen();
  Machine other;
  CHECK(other.machine->rules()->mode() == Mode::kOff);
  other.store.replace(m.store.data());
  REQUIRE(other.machine->reload().ok());
  for (const StateMachine* machine : {m.machine.get(), other.machine.get()}) {
    CHECK(machine->rules_stamp() == 2);
    CHECK(machine->rules()->mode() == Mode::kOn);
    CHECK(machine->rules()->user("alice") != nullptr);
    CHECK(machine->rules()->user("bob") == nullptr);
  }
}

TEST_CASE("access: a state with damaged rules does not open") {
  Secured m;
  MemoryData data = m.store.data();
  data.tables[kTableSystem]["auth/state"].pop_back();
  m.store.replace(data);
  CHECK(StateMachine::open(&m.store, kFeatureLevelFloor).status().code() == Code::kCorrupt);
}

TEST_CASE("access: no view is newer than the rules") {
  Secured m;
  auth::RulesPtr known = m.machine->rules();
  std::vector<uint64_t> at_write;
  m.store.on_write = [&](auto, const auto&) { at_write.push_back(m.rules_stamp()); };
  m.change(Mode::kOn);
  CHECK(at_write == std::vector<uint64_t>{2});
  m.store.on_write = nullptr;
  REQUIRE(m.machine->refresh_rules(m.store.open_view()->get(), &known).ok());
  CHECK(known->revision() == 2);

  Secured behind;
  behind.machine->begin_replace();
  behind.store.replace(m.store.data());
  known = nullptr;
  REQUIRE(behind.machine->refresh_rules(behind.store.open_view()->get(), &known).ok());
  CHECK(behind.rules_stamp() == 1);
  CHECK(known->revision() == 2);
}

TEST_CASE("access: a rejected change has no effect") {
  Secured m;
  const auto before = m.store.data().contents();
  const Caller root = m.checked(kRootUser);
  CHECK(m.as(root, rules_change(0, Mode::kOff)).reason == Reason::kRulesChanged);
  // The verb was checked against other rules than those that the change is based on.
  CHECK(m.as({kAlice}, rules_change(1, Mode::kOff)).reason == Reason::kRulesChanged);
  auth::Change foreign = rules_change(1, Mode::kOn);
  foreign.puts.emplace_back("machine", "x");
  CHECK(m.as(root, foreign).code == Code::kInvalid);
  foreign = rules_change(1, Mode::kOn);
  foreign.deletes = {"feature"};
  CHECK(m.as(root, foreign).code == Code::kInvalid);
  CHECK(m.store.data().contents() == before);
  CHECK(m.rules_stamp() == 1);
}

TEST_CASE("access: clients need a user, and the leader does not") {
  Secured m;
  REQUIRE(m.code(kAlice, LeaseGrant{7, 1'000}) == Code::kOk);
  const uint64_t generation = m.index;
  REQUIRE(m.code(kAlice, upload_part(9, 0, 10)) == Code::kOk);
  const auto before = m.store.data().contents();
  for (const Command& command : std::vector<Command>{
           txn({put("app/a", "1")}), Txn(), upload_part(8, 0, 10), UploadAbort{9},
           LeaseGrant{8, 1'000}, LeaseEnd{{{7, 0}}}, LeaseEnd{{{7, generation}, {7, 0}}},
           Compact{1, 1, true}, BumpRevision{50}, rules_change(1, Mode::kOff)}) {
    CAPTURE(command.index());
    CHECK(m.code(0, command) == Code::kUnauthenticated);
  }
  CHECK(m.store.data().contents() == before);
  for (const Command& command : std::vector<Command>{
           SweepUploads{UINT64_MAX}, Checkpoint{}, Compact{1, 1}, RaiseLevel{kFeatureLevelFloor}}) {
    CAPTURE(command.index());
    CHECK(m.code(kAlice, command) == Code::kDenied);
    CHECK(m.code(0, command) == Code::kOk);
  }
  CHECK(m.code(0, LeaseEnd{{{7, generation}}}) == Code::kOk);
  CHECK(m.machine->progress().open_uploads == 0);
}

TEST_CASE("access: nothing is refused unless auth is on") {
  for (const Mode mode : {Mode::kOff, Mode::kObserve}) {
    Secured m(mode);
    REQUIRE(m.code(kAlice, LeaseGrant{7, 1'000}) == Code::kOk);
    for (const uint64_t user : {uint64_t{0}, kBob, uint64_t{999}})
      CHECK(m.code(user, txn({put_leased("secret", "1", 7)})) == Code::kOk);
  }
}

TEST_CASE("access: a revocation holds from the next entry, also within a batch") {
  Secured m;
  const Caller alice = m.checked(kAlice);
  const auto results =
      m.batch({{alice, txn({put("app/a", "1")})},
               {m.checked(kRootUser), rules_change(1, Mode::kOn, app_role(auth::kRead))},
               {alice, txn({put("app/b", "1")})},
               {alice, txn({}, {get("app/a")}, {nest(txn({del("app/a")}))})},
               {alice, txn({get("app/a")})}});
  CHECK(results[0].code == Code::kOk);
  CHECK(results[2].message == "user 'alice' has no write permission for the key 'app/b'");
  CHECK(results[3].code == Code::kDenied);
  CHECK(results[3].ops.empty());
  CHECK(results[4].code == Code::kOk);
  CHECK(!m.has("app/b"));
}

TEST_CASE("access: turning auth on refuses the writes in progress that it forbids") {
  Secured m(Mode::kObserve);
  const Caller alice = m.checked(kAlice);
  m.change(Mode::kOn);
  CHECK(m.as(alice, txn({put("app/a", "1")})).code == Code::kOk);
  CHECK(m.as(alice, txn({put("secret", "1")})).code == Code::kDenied);
}

TEST_CASE("access: a revoked credential is refused") {
  Secured m;
  const Txn write = txn({put("app/a", "1")});
  const Caller session{kAlice, 1, 0, 1}, key{kAlice, 0, kAliceKey, 1}, certificate{kAlice, 0, 0, 1};
  m.change(Mode::kOn, auth::User{"alice", kAlice, 2, "", {kAppRole}});
  CHECK(m.as(session, write).reason == Reason::kInvalidToken);
  CHECK(m.as(key, write).code == Code::kOk);
  m.erase(encode(auth::ServiceKey{kAliceKey, kAlice, "", 0, ""}).first);
  CHECK(m.as(key, write).reason == Reason::kInvalidToken);
  CHECK(m.as(certificate, write).code == Code::kOk);
  m.erase("auth/user/alice");
  m.change(Mode::kOn, auth::User{"alice", 50, 1, "", {kAppRole}});
  CHECK(m.as(certificate, write).code == Code::kUnauthenticated);
}

TEST_CASE("access: a refusal precedes other errors and stored results") {
  Secured m;
  REQUIRE(m.code(kAlice, once("id", get("app/a"))) == Code::kOk);
  m.change(Mode::kOn, app_role(auth::kGrant));
  CHECK(m.code(kAlice, once("id", get("app/a"))) == Code::kDenied);
  CHECK(m.code(kAlice, once("id", get("app/b"), 2)) == Code::kDenied);
  CHECK(m.code(kAlice, txn({put("app/a", "1"), put("app/a", "2")})) == Code::kDenied);
  CHECK(m.code(kAlice, txn({put_leased("app/a", "1", 404)})) == Code::kDenied);
  CHECK(m.code(kAlice, Compact{999, 1, true}) == Code::kDenied);
  CHECK(m.code(kAlice, BumpRevision{0}) == Code::kDenied);
  CHECK(m.code(kOlga, Compact{1, 1, true}) == Code::kOk);
  CHECK(m.code(kOlga, BumpRevision{50}) == Code::kOk);
}

TEST_CASE("access: each user has separate request ids") {
  Secured m;
  const Txn write = once("id", put("app/a", "1"));
  const auto results = m.batch({{{kAlice}, write}, {{kBob}, write}, {{kAlice}, write}});
  CHECK(!results[1].replayed);
  CHECK(results[2].replayed);
  m.reopen();
  CHECK(m.as({kBob}, write).revision == results[1].revision);
  CHECK(m.code(kBob, once("id", put("app/a", "2"), 2)) == Code::kConflict);
  CHECK(m.code(kRootUser, once("id", put("app/a", "2"), 2)) == Code::kOk);
  CHECK(m.item("app/a").version == 3);
}

TEST_CASE("access: a retry is recognised after its user or the mode has changed") {
  Secured m(Mode::kObserve);
  const Txn first = once("1", put("app/a", "1")), second = once("2", put("app/a", "2"));
  REQUIRE(m.code(0, first) == Code::kOk);
  REQUIRE(m.code(kAlice, second) == Code::kOk);
  CHECK(m.as({kAlice}, first).replayed);
  CHECK(m.as({}, second).replayed);
  m.change(Mode::kOn);
  CHECK(m.as({kAlice}, first).replayed);
  CHECK(m.as({kAlice}, second).replayed);
  const Txn other = once("1", put("app/a", "3"), 3);
  CHECK(m.code(kBob, other) == Code::kOk);
  m.change(Mode::kOff);
  CHECK(m.as({kBob}, other).replayed);
  CHECK(m.item("app/a").version == 3);
}

TEST_CASE("access: an upload belongs to the user who started it") {
  Secured m(Mode::kObserve);
  REQUIRE(m.code(0, upload_part(8, 0, 10)) == Code::kOk);
  REQUIRE(m.code(kAlice, upload_part(9, 0, kPartBytes)) == Code::kOk);
  m.change(Mode::kOn);
  m.reopen();
  CHECK(m.code(kAlice, txn({put_upload("app/a", 8, 10)})) == Code::kDenied);
  for (const uint64_t user : {kBob, kRootUser}) {
    CHECK(m.code(user, upload_part(9, 1, 10)) == Code::kDenied);
    CHECK(m.code(user, UploadAbort{9}) == Code::kDenied);
    // A transaction removes the uploads that it names but does not use.
    const Txn unused = txn({}, {}, {put_upload("app/a", 9, kPartBytes)});
    CHECK(m.as(m.checked(user), unused).code == Code::kDenied);
  }
  CHECK(m.code(kAlice, upload_part(9, 1, 10)) == Code::kOk);
  CHECK(m.code(kAlice, txn({put_upload("app/a", 9, kPartBytes + 10)})) == Code::kOk);
}

TEST_CASE("access: a lease belongs to the user who granted it") {
  Secured m;
  REQUIRE(m.code(kAlice, LeaseGrant{7, 1'000}) == Code::kOk);
  m.reopen();
  CHECK(m.machine->take_lease_changes().changes.at(0).owner == kAlice);
  const Op attach = put_leased("app/a", "1", 7);
  CHECK(m.as(m.checked(kBob), txn({attach})).message ==
        "user 'bob' cannot use lease 7: it belongs to another user");
  CHECK(m.code(kBob, txn({}, {}, {nest(txn({attach}))})) == Code::kDenied);
  CHECK(m.code(kBob, LeaseEnd{{{404, 0}, {7, 0}}}) == Code::kDenied);
  CHECK(m.code(kRootUser, txn({attach})) == Code::kOk);
  CHECK(m.code(kAlice, txn({attach})) == Code::kOk);
  CHECK(m.code(kBob, txn({put("app/a", "2", kOpKeepLease)})) == Code::kOk);
  CHECK(m.item("app/a").lease == 7);

  m.erase("auth/user/alice");
  CHECK(m.code(kBob, LeaseEnd{{{7, 0}}}) == Code::kDenied);
  CHECK(m.has("app/a"));
  CHECK(m.code(kRootUser, LeaseEnd{{{7, 0}}}) == Code::kOk);
  CHECK(!m.has("app/a"));
}

TEST_CASE("access: revoking a lease without an owner needs write on its keys") {
  Limits limits;
  limits.txn_visits_max = 2;
  Secured m(Mode::kOff, limits);
  for (const uint64_t id : {7u, 8u}) REQUIRE(m.code(0, LeaseGrant{id, 1'000}) == Code::kOk);
  m.change(Mode::kOn);
  const auto results = m.batch({{{kBob}, txn({put_leased("app/a", "1", 7)})},
                                {{kRootUser}, txn({put_leased("secret", "1", 7)})},
                                {{kAlice}, LeaseEnd{{{7, 0}}}}});
  CHECK(results[0].code == Code::kOk);
  CHECK(results[2].message == "user 'alice' has no write permission for a key of lease 7");
  CHECK(m.has("secret"));

  for (const char* key : {"app/x", "app/y", "app/z"})
    REQUIRE(m.code(kBob, txn({put_leased(key, "1", 8)})) == Code::kOk);
  CHECK(m.as({kAlice}, LeaseEnd{{{8, 0}}}).message ==
        "lease 8 has no owner and more than 2 keys: only root can revoke it");
  REQUIRE(m.code(kBob, txn({del("app/z")})) == Code::kOk);
  CHECK(m.code(kAlice, LeaseEnd{{{8, 0}}}) == Code::kOk);
  CHECK(m.code(kRootUser, LeaseEnd{{{7, 0}}}) == Code::kOk);
}

TEST_CASE("access: a caller survives the encoding, and does not hide the command") {
  const Caller caller{300, UINT32_MAX, UINT64_MAX, 9};
  for (const Command& command : std::vector<Command>{
           once("id", put("a", "1")), txn({}), Compact{5, 1, true}, sample_rules(Mode::kOn)}) {
    std::string encoded = encode_command(command, caller);
    stamp_time(&encoded, 42);
    const Result<DecodedCommand> decoded = decode_command(encoded);
    REQUIRE(decoded.ok());
    CHECK(decoded->leader_time_ms == 42);
    CHECK(decoded->command == command);
    CHECK(decoded->caller == caller);
    CHECK(encode_command(command, {0, 1, 2, 3}) == encode_command(command));
    CHECK(is_rules_change(encoded) == std::holds_alternative<auth::Change>(command));
    CHECK(is_txn(encoded) == std::holds_alternative<Txn>(command));
    CHECK(watchable_compaction(encoded) == (std::holds_alternative<Compact>(command) ? 5u : 0u));
    for (size_t size = 0; size < encoded.size(); size++)
      REQUIRE(decode_command(Bytes(encoded).substr(0, size)).status().code() == Code::kCorrupt);
  }
  CHECK(watchable_compaction(encode_command(Compact{5, 1})) == 0);

  const std::string good = encode_command(Checkpoint{}, {1});
  const std::string head = good.substr(0, 9), wrapper = good.substr(9, 5), tail = good.substr(14);
  const std::string no_user("\x0f\0\0\0\0", 5), large("\x0f\1\x80\x80\x80\x80\x10\0\0", 9);
  for (const std::string& bad : {wrapper + wrapper, no_user, large})
    CHECK(decode_command(head + bad + tail).status().message() == "command: malformed caller");
}

}  // namespace
}  // namespace kvstore::kv::test::access_test
