// Access rules that are built by running verbs.
#pragma once

#include <doctest/doctest.h>
#include <nlohmann/json.hpp>

#include "node/auth/verbs.hpp"
#include "support/memory_store.hpp"

namespace kvstore::test {

using Json = nlohmann::json;

class RulesFixture {
 public:
  const kv::auth::Rules& rules() const { return *rules_; }
  const kv::auth::User& user(Bytes name) const { return *rules_->user(name); }

  // Runs a verb as `caller`, or unchecked if that is empty.
  Result<Json> run(Bytes verb, const Json& arguments, Bytes caller = "") {
    const std::string json = arguments.dump();
    const kv::auth::User* who = rules_->user(caller);
    if (who != nullptr) {
      if (Status s = node::auth::check_verb(*rules_, *who, verb, json); !s.ok()) return s;
    }
    ++inputs.key_id;
    inputs.password_hash = "hash of " + node::auth::new_password(verb, json).value_or("");
    Result<node::auth::VerbResult> result = node::auth::run_verb(*rules_, who, verb, json, inputs);
    if (!result) return result.status();
    if (result->change) apply(*result->change);
    return Json::parse(result->json);
  }

  Json must(Bytes verb, const Json& arguments, Bytes caller = "") {
    Result<Json> result = run(verb, arguments, caller);
    REQUIRE_MESSAGE(result.ok(), verb, ": ", result.status().to_string());
    return *result;
  }

  // Adds a user with a role of the same name.
  void add(const std::string& name, const Json::array_t& permissions = {}) {
    must("auth.role.put", {{"name", name}, {"permissions", permissions}});
    must("auth.user.put", {{"name", name}, {"roles", {name}}});
  }

  void apply(const kv::auth::Change& change) {
    Result<kv::auth::RulesPtr> next = rules_->with(change);
    REQUIRE_MESSAGE(next.ok(), next.status().to_string());
    rules_ = *next;
    std::vector<kv::WriteOp> ops;
    for (const auto& [key, value] : change.puts)
      ops.push_back({kv::WriteOp::Kind::kPut, kv::kTableSystem, key, value});
    for (const auto& key : change.deletes)
      ops.push_back({kv::WriteOp::Kind::kDelete, kv::kTableSystem, key, ""});
    REQUIRE(store.write(ops, {}).ok());
  }

  Result<kv::auth::RulesPtr> load() { return kv::auth::Rules::load(store.open_view()->get()); }

  node::auth::VerbInputs inputs{.now_ms = 1000,
                                .secret = std::string(kv::auth::kSecretBytes, 's'),
                                .session_secret = std::string(kv::auth::kSecretBytes, 't'),
                                .password_hash = "",
                                .key_text = "text",
                                .key_sha256 = "sum",
                                .inherited_hash = ""};
  MemoryStore store;

 private:
  kv::auth::RulesPtr rules_ = std::make_shared<kv::auth::Rules>();
};

inline Json permit(const char* access, const char* field, const Json& value) {
  return {{"access", {access}}, {field, value}};
}

}  // namespace kvstore::test
