// Goal: the auth verbs do what VERBS.md says, and give no user a way to gain permissions.
// Method: runs verbs on rules in memory.
#include "support/sample_rules.hpp"
#include "unit/rules/fixture.hpp"

namespace kvstore::test {
namespace {

Json with_name(const char* name, Json fields = Json::object()) {
  fields["name"] = name;
  return fields;
}

TEST_CASE_FIXTURE(RulesFixture, "an existing name with a control character stays usable") {
  const std::string name = "a\u009b";
  CHECK(run("auth.user.put", {{"name", name}}).status().code() == Code::kInvalid);
  apply(rules_change(0, kv::auth::Mode::kOff, kv::auth::User{name, 1, 1, "", {}},
                     kv::auth::Role{name, 2, 0, {}}));
  must("auth.role.put", {{"name", name}, {"capabilities", {"backup"}}});
  must("auth.user.put", {{"name", name}, {"roles", {name}}, {"password", "p"}});
  must("auth.key.create", Json::object(), name);
  must("auth.user.delete", {{"name", name}});
}

TEST_CASE_FIXTURE(RulesFixture, "auth.check needs every listed access on the whole range") {
  add("ann", {permit("write", "prefix", "a/")});
  const auto check = [this](const Json& wanted) {
    return run("auth.check", wanted, "ann").status().code();
  };
  CHECK(check(permit("write", "key", "a/1")) == Code::kOk);
  CHECK(check(permit("write", "prefix", "a")) == Code::kDenied);
  CHECK(check({{"access", {"read", "write"}}, {"key", "a/1"}}) == Code::kDenied);
  CHECK(check({{"key", "a/1"}}) == Code::kInvalid);
}

TEST_CASE_FIXTURE(RulesFixture, "a user can manage only what is their own") {
  add("root");
  add("ann", {permit("grant", "prefix", "a/")});
  add("bob", {permit("read", "key", "secret")});
  const Json bobs_key = {{"id", must("auth.key.create", Json::object(), "bob")["id"]}};
  const std::pair<Bytes, Json> denied[] = {
      {"auth.set", {{"state", "off"}}},
      {"auth.user.put", with_name("bob", {{"password", "p"}})},
      {"auth.user.put", with_name("new", {{"password", "p"}})},
      {"auth.user.put", with_name("ann", {{"password", "p"}, {"roles", {"root"}}})},
      {"auth.user.put", with_name("ann", {{"password_hash", "$y$j9T$" + std::string(60, 'a')}})},
      {"auth.user.get", with_name("bob")},
      {"auth.user.get", with_name("missing")},
      {"auth.user.list", Json::object()},
      {"auth.user.delete", with_name("ann")},
      {"auth.user.grant", with_name("ann", {{"role", "root"}})},
      {"auth.user.revoke", with_name("bob", {{"role", "bob"}})},
      {"auth.role.put", with_name("ann", {{"capabilities", {"backup"}}})},
      {"auth.role.get", with_name("bob")},
      {"auth.role.list", Json::object()},
      {"auth.role.delete", with_name("ann")},
      {"auth.role.grant", with_name("ann", permit("read", "prefix", "a"))},
      {"auth.role.grant", with_name("ann", permit("read", "start", "a/"))},
      {"auth.role.grant",
       with_name("ann", {{"access", {"read"}}, {"prefix", "a/"}, {"all", true}})},
      {"auth.role.revoke", with_name("bob", {{"key", "secret"}})},
      {"auth.key.create", {{"user", "root"}}},
      {"auth.key.list", {{"user", "bob"}}},
      {"auth.key.delete", bobs_key}};
  for (const auto& [verb, arguments] : denied) {
    CAPTURE(verb);
    CHECK(run(verb, arguments, "ann").status().code() == Code::kDenied);
  }
  must("auth.user.put", with_name("ann", {{"password", "p"}}), "ann");
  must("auth.role.get", with_name("ann"), "ann");
  CHECK(must("auth.user.get", with_name("ann"), "ann")["has_password"] == true);
  CHECK(must("auth.role.grant", with_name("bob", permit("write", "key", "a/1")), "ann") ==
        with_name("bob"));
  CHECK(rules().check_key(user("bob"), kv::auth::kWrite, "a/1").ok());
  must("auth.role.revoke", with_name("bob", {{"key", "a/1"}}), "ann");
  CHECK(!rules().check_key(user("bob"), kv::auth::kWrite, "a/1").ok());
  CHECK(must("auth.key.list", Json::object(), "ann")["keys"].empty());
  CHECK(must("auth.key.list", Json::object(), "root")["keys"].size() == 1);
  must("auth.key.delete", bobs_key, "bob");
}

TEST_CASE_FIXTURE(RulesFixture, "revoked credentials and deleted records do not return") {
  add("u", {permit("read", "all", true)});
  const uint64_t number = user("u").number;
  const auto is_valid = [&](const kv::auth::Caller& c) { return rules().authenticate(c).ok(); };
  const kv::auth::Caller key{number, 0, must("auth.key.create", Json::object(), "u")["id"], 0};
  for (const auto& [verb, arguments] : {std::pair<Bytes, Json>{"auth.logout", Json::object()},
                                        {"auth.user.put", with_name("u", {{"password", "p"}})}}) {
    const kv::auth::Caller session{number, user("u").generation, 0, 0};
    CHECK(is_valid(session));
    must(verb, arguments, "u");
    CHECK(rules().authenticate(session).status().reason() == Reason::kInvalidToken);
    CHECK(is_valid(key));
  }
  must("auth.role.delete", with_name("u"));
  must("auth.role.put", with_name("u", {{"permissions", {permit("read", "all", true)}}}));
  CHECK(!rules().check_key(user("u"), kv::auth::kRead, "k").ok());
  must("auth.user.delete", with_name("u"));
  must("auth.user.put", with_name("u"));
  CHECK(!is_valid({number, 0, 0, 0}));
  CHECK(rules().service_keys().empty());
}

TEST_CASE_FIXTURE(RulesFixture, "auth is on only with an administrator") {
  const auto reason = [&](Bytes verb, const Json& a) { return run(verb, a).status().reason(); };
  CHECK(reason("auth.set", {{"state", "on"}}) == Reason::kRootRequired);
  inputs.password_hash = "first";
  apply(node::auth::first_administrator(rules(), inputs));
  CHECK(must("auth.status", Json::object(), "root") ==
        Json{{"state", "on"}, {"rules_revision", 1}, {"user", "root"}, {"roles", {"root"}}});
  CHECK(reason("auth.user.delete", with_name("root")) == Reason::kRootRequired);
  CHECK(reason("auth.role.delete", with_name("root")) == Reason::kRootRequired);
  CHECK(reason("auth.user.revoke", with_name("root", {{"role", "root"}})) == Reason::kRootRequired);
  CHECK(must("auth.set", {{"state", "on"}})["rules_revision"] == 1);
  must("auth.set", {{"state", "off"}});
  apply(node::auth::first_administrator(rules(), inputs));
  CHECK(user("root").password_hash == "first");
}

TEST_CASE_FIXTURE(RulesFixture, "granting the same keys again replaces the access") {
  add("u", {permit("read", "prefix", "a")});
  const Json same = {{"access", {"write"}}, {"start", "a"}, {"end", "b"}};
  CHECK(must("auth.role.grant", with_name("u", same))["permissions"] == Json::array({same}));
  CHECK(run("auth.role.revoke", with_name("u", {{"key", "a"}})).status().reason() ==
        Reason::kNotGranted);
  CHECK(must("auth.role.revoke", with_name("u", {{"prefix", "a"}}))["permissions"].empty());
}

TEST_CASE_FIXTURE(RulesFixture, "errors name the wrong argument") {
  add("u");
  const std::string salt_and_hash(60, 'a');
  const std::tuple<Bytes, Json, Bytes> cases[] = {
      {"auth.role.grant", with_name("u", {{"access", {"read"}}, {"start", "a"}, {"ned", "b"}}),
       "'ned'"},
      {"auth.role.grant", with_name("u", permit("read", "prefix", "")), "use 'all'"},
      {"auth.role.grant", with_name("u", permit("all", "key", "k")), "'access'"},
      {"auth.role.grant", with_name("u", {{"access", {"read"}}, {"start", "b"}, {"end", ""}}),
       "'end'"},
      {"auth.role.put", with_name("u", {{"permissions", {1}}}), "permissions[0]"},
      {"auth.role.put", with_name("u", {{"exists", false}}), "already exists"},
      {"auth.role.put", with_name("u", {{"permissions", Json::parse("[[[[[[1]]]]]]")}}), "nested"},
      {"auth.user.put", with_name("a:b"), "'name'"},
      {"auth.user.put", {{"name", std::string(129, 'n')}}, "'name'"},
      {"auth.user.put", with_name("v", {{"exists", true}}), "no user 'v'"},
      {"auth.user.put", with_name("u", {{"roles", {"r"}}}), "no role 'r'"},
      {"auth.user.put", with_name("u", {{"password", std::string(512, 'p')}}), "'password'"},
      {"auth.user.put", with_name("u", {{"password_hash", "$2a$31$" + salt_and_hash}}), "cost"},
      {"auth.user.put", with_name("u", {{"password_hash", "$y$jFT$" + salt_and_hash}}), "cost"},
      {"auth.key.create", Json::object(), "'user'"},
      {"auth.key.create", {{"user", "u"}, {"ttl_ms", UINT64_MAX}}, "'ttl_ms'"},
      {"auth.set", {{"state", true}}, "'state'"},
      {"auth.set", Json::array(), "not a JSON object"}};
  for (const auto& [verb, arguments, expected] : cases) {
    const std::string message = run(verb, arguments).status().message();
    CHECK_MESSAGE(message.find(expected) != std::string::npos, arguments.dump(), ": ", message);
  }
}

TEST_CASE_FIXTURE(RulesFixture, "the records of one user and one role are limited") {
  const auto is_refused = [&](Bytes verb, const Json& arguments) {
    return run(verb, arguments).status().message().find("at most") != std::string::npos;
  };
  Json permissions = Json::array(), large = Json::array(), roles = Json::array();
  for (size_t i = 0; i < kv::auth::kRolePermissionsMax; ++i) {
    permissions.push_back(permit("read", "key", std::to_string(i)));
    large.push_back(permit("read", "key", std::to_string(i) + std::string(300, 'k')));
  }
  add("u", permissions.get<Json::array_t>());
  CHECK(is_refused("auth.role.grant", with_name("u", permit("read", "key", "more"))));
  CHECK(is_refused("auth.role.put", with_name("u", {{"permissions", large}})));

  const Json short_lived = {{"user", "u"}, {"ttl_ms", 10}};
  for (size_t i = 0; i < kv::auth::kUserRolesMax; ++i) {
    roles.push_back(std::to_string(i));
    must("auth.role.put", {{"name", roles.back()}});
  }
  must("auth.user.put", with_name("u", {{"roles", roles}}));
  CHECK(is_refused("auth.user.grant", with_name("u", {{"role", "u"}})));
  for (size_t i = 0; i < kv::auth::kUserServiceKeysMax; ++i) must("auth.key.create", short_lived);
  CHECK(is_refused("auth.key.create", short_lived));
  inputs.now_ms += 10;
  must("auth.key.create", short_lived);
  CHECK(rules().service_keys().size() == 1);
}

}  // namespace
}  // namespace kvstore::test
