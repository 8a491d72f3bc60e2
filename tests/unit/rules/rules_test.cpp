// Goal: the rules allow exactly what the permissions say, and survive storage and malformed
// changes. Method: compares random permissions and ranges with a check of every single key.
#include <random>
#include <set>

#include "unit/rules/fixture.hpp"

namespace kvstore::test {
namespace {

using kv::Range;
namespace auth = kv::auth;

// All non-empty strings of up to `length` bytes, including the lowest and the highest byte.
std::vector<std::string> all_keys(size_t length, Bytes alphabet) {
  std::vector<std::string> keys = {""};
  for (size_t i = 0; keys[i].size() < length; ++i) {
    for (const char c : alphabet) keys.push_back(keys[i] + c);
  }
  return {keys.begin() + 1, keys.end()};
}

bool includes(const Range& range, const std::string& key) {
  switch (range.kind) {
    case Range::Kind::kKey:
      return key == range.key;
    case Range::Kind::kUntil:
      return range.key <= key && key < range.end;
    case Range::Kind::kPrefix:
      return key.starts_with(range.key);
    case Range::Kind::kFrom:
      return range.key <= key;
    case Range::Kind::kAll:
      break;
  }
  return true;
}

auth::Change change_of(const auth::Rules& rules, std::vector<auth::Record> puts) {
  puts.push_back(auth::encode(auth::Settings{rules.mode(), rules.revision() + 1, 100'000,
                                             std::string(auth::kSecretBytes, 's')}));
  return {rules.revision(), std::move(puts), {}};
}

TEST_CASE("a range is allowed exactly if each of its keys is") {
  const auto bounds = all_keys(2, Bytes("\0ab\xff", 4));
  // Every gap between bounds, or after a prefix, has one of these keys.
  const auto keys = all_keys(3, Bytes("\0\1abc\xff", 6));
  std::mt19937 random(1);
  const auto any_range = [&] {
    Range range{static_cast<Range::Kind>(random() % 21 / 5), bounds[random() % bounds.size()], {}};
    if (range.kind == Range::Kind::kUntil) range.end = bounds[random() % bounds.size()];
    if (range.kind == Range::Kind::kAll) range.key.clear();
    return range;
  };
  int answers[2] = {};
  for (int round = 0; round < 300; ++round) {
    auth::Role roles[3] = {{"a", 1, 0, {}}, {"b", 2, 0, {}}, {"not granted", 3, 0, {}}};
    std::set<std::string> writable;
    for (int i = 0; i < 9; ++i) {
      const auth::Permission p{static_cast<uint8_t>(1 + random() % 7), any_range()};
      roles[i % 3].permissions.push_back(p);
      for (const std::string& key : keys) {
        if (i % 3 != 2 && (p.access & auth::kWrite) != 0 && includes(p.range, key))
          writable.insert(key);
      }
    }
    RulesFixture f;
    f.apply(change_of(f.rules(), {encode(roles[0]), encode(roles[1]), encode(roles[2]),
                                  encode(auth::User{"u", 4, 1, "", {1, 2, 99}})}));
    for (int i = 0; i < 30; ++i) {
      const Range range = any_range();
      const bool expected = std::ranges::all_of(
          keys, [&](const auto& key) { return !includes(range, key) || writable.contains(key); });
      REQUIRE(f.rules().check_range(f.user("u"), auth::kWrite, range).ok() == expected);
      ++answers[expected];
    }
  }
  CHECK(answers[0] > 1000);
  CHECK(answers[1] > 1000);
}

TEST_CASE("every part of a transaction is checked") {
  RulesFixture f;
  f.add("u", {permit("read", "key", "r"), permit("write", "key", "w")});
  const auto op = [](kv::Op::Kind kind, const char* key, uint32_t flags = 0) {
    kv::Op out;
    out.kind = kind;
    out.range.key = key;
    out.flags = flags;
    return out;
  };
  const auto allowed_everywhere = [&](const kv::Op& one) {
    kv::Op nested = op(kv::Op::Kind::kTxn, "");
    nested.nested.push_back({{}, {}, {one}});
    int count = 0;
    for (const kv::Txn& txn :
         {kv::Txn{{}, {one}, {}}, kv::Txn{{}, {}, {one}}, kv::Txn{{}, {}, {nested}}})
      count += f.rules().check_txn(f.user("u"), txn).ok();
    REQUIRE(count % 3 == 0);
    return count == 3;
  };
  for (const auto kind : {kv::Op::Kind::kPut, kv::Op::Kind::kDelete}) {
    CHECK(allowed_everywhere(op(kind, "w")));
    CHECK(!allowed_everywhere(op(kind, "r")));
    CHECK(!allowed_everywhere(op(kind, "w", kv::kOpPrev)));
  }
  CHECK(allowed_everywhere(op(kv::Op::Kind::kGet, "r")));
  CHECK(!allowed_everywhere(op(kv::Op::Kind::kGet, "w", kv::kOpCountOnly)));
  kv::Txn txn;
  txn.compares.emplace_back().range.key = "w\n";
  CHECK(f.rules().check_txn(f.user("u"), txn).message() ==
        "user 'u' has no read permission for the key 'w\\x0a'");
}

TEST_CASE("each capability allows only its own verbs") {
  RulesFixture f;
  f.add("u");
  const std::map<std::string, std::string> verbs = {
      {"admin.compact", "maintain"}, {"cluster.remove", "members"}, {"unknown", ""}};
  for (const std::string capability : {"maintain", "members", "backup"}) {
    f.must("auth.role.put", {{"name", "u"}, {"capabilities", {capability}}});
    for (const auto& [verb, needed] : verbs)
      CHECK(node::auth::check_verb(f.rules(), f.user("u"), verb, "").ok() ==
            (needed == capability));
    CHECK(f.rules().check(f.user("u"), auth::Need::kBackup, "").ok() == (capability == "backup"));
  }
}

TEST_CASE("stored rules are loaded as they were written, and damage is reported") {
  RulesFixture f;
  f.add("u", {permit("read", "prefix_base64", "/wA="), permit("grant", "all", true)});
  f.must("auth.user.put", {{"name", "u"}, {"password", "p"}});
  const uint64_t id = f.must("auth.key.create", {{"label", "l"}, {"ttl_ms", 5}}, "u")["id"];
  const auth::RulesPtr loaded = f.load().value();
  CHECK(loaded->settings() == f.rules().settings());
  CHECK(*loaded->user("u") == f.user("u"));
  CHECK(*loaded->role("u") == *f.rules().role("u"));
  CHECK(*loaded->service_key(id) == *f.rules().service_key(id));
  for (const auth::Record& record :
       {encode(loaded->settings()), encode(f.user("u")), encode(*loaded->role("u")),
        encode(*loaded->service_key(id))}) {
    for (size_t size = 0; size <= record.second.size(); ++size) {
      const kv::WriteOp op{kv::WriteOp::Kind::kPut, kv::kTableSystem, record.first,
                           record.second.substr(0, size)};
      REQUIRE(f.store.write({&op, 1}, {}).ok());
      CHECK(f.load().status().code() == (size < record.second.size() ? Code::kCorrupt : Code::kOk));
    }
  }
}

TEST_CASE("a malformed or outdated change is refused") {
  RulesFixture f;
  f.add("u");
  const auto code = [&](const auth::Change& change) {
    return f.rules().with(change).status().code();
  };
  auth::Change change = change_of(f.rules(), {});
  CHECK(code(change) == Code::kOk);
  --change.base_revision;
  CHECK(f.rules().with(change).status().reason() == Reason::kRulesChanged);
  CHECK(code({f.rules().revision(), {}, {}}) == Code::kInvalid);
  CHECK(code(change_of(f.rules(), {{"machine", "x"}})) == Code::kInvalid);
  CHECK(code(change_of(f.rules(), {encode(auth::User{"v", f.user("u").number, 1, "", {}})})) ==
        Code::kInvalid);
  for (const char* key : {"machine", "auth/state", "auth/user/nobody", "auth/key/1"}) {
    change = change_of(f.rules(), {});
    change.deletes = {key};
    CHECK(code(change) == Code::kInvalid);
  }
}

TEST_CASE("the numbers of users, roles and service keys are limited") {
  const auto check_limit = [](size_t max, const auto& make) {
    const auth::Rules empty;
    std::vector<auth::Record> puts;
    for (uint64_t i = 1; i <= max; ++i) puts.push_back(encode(make(i)));
    CHECK(empty.with(change_of(empty, puts)).ok());
    puts.push_back(encode(make(max + 1)));
    CHECK(empty.with(change_of(empty, puts))
              .status()
              .message()
              .starts_with("a cluster can have at most"));
  };
  check_limit(auth::kUsersMax, [](uint64_t i) {
    return auth::User{std::to_string(i), i, 1, "", {}};
  });
  check_limit(auth::kRolesMax, [](uint64_t i) { return auth::Role{std::to_string(i), i, 0, {}}; });
  check_limit(auth::kServiceKeysMax, [](uint64_t i) { return auth::ServiceKey{i, 1, "", 0, ""}; });
}

}  // namespace
}  // namespace kvstore::test
