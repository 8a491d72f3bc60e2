// The verbs auth.key.*.
#include "node/auth/verb_call.hpp"

namespace kvstore::node::auth {
namespace {

constexpr uint64_t kKeyTtlMsMax = uint64_t{100} * 365 * 24 * 3'600'000;

// Returns ServiceKey::maker for a key that the caller creates.
std::optional<uint64_t> maker_of_new_key(const VerbCall& call) {
  if (call.inputs.feature_level < kv::kRevocationLevel) return std::nullopt;
  const kv::auth::Caller& credential = call.inputs.credential;
  const auto& keys = kv::auth::is_local_id(credential.user) ? call.rules.service_keys()
                                                            : call.rules.directory().service_keys;
  if (const ServiceKey* key = kv::auth::find_pointer(keys, credential.service_key))
    return maker_of(*key);
  if (credential.generation != 0) return credential.user;
  // Root is never deleted, and the keys that its certificate made must outlive a new password.
  const bool can_leave = call.caller != nullptr && call.caller->name != kRootName;
  return can_leave && !kv::auth::is_subject_id(credential.user) ? credential.user : 0;
}

// Returns the caller's record in this store, or null.  The cluster's root has one in each keyspace.
const User* own_record(const VerbCall& call) {
  if (call.caller == nullptr || kv::auth::is_local_id(call.caller->number)) return call.caller;
  return call.caller->name == kRootName ? call.rules.user(kRootName) : nullptr;
}

// Reads `user` as the last argument.  Returns `otherwise` if it is absent.
Result<const User*> key_owner(VerbCall* call, const User* otherwise) {
  const std::string name = call->arguments.has("user") ? call->arguments.name("user") : "";
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  if (name.empty()) return otherwise;
  if (const User* user = call->rules.user(name)) return user;
  return no_such_user(call->rules, name);
}

}  // namespace

Result<Document> key_create(VerbCall* call) {
  const std::string label = call->arguments.text("label").value_or("");
  const uint64_t ttl_ms = call->arguments.number("ttl_ms").value_or(0);
  const Result<const User*> user = key_owner(call, own_record(*call));
  if (!user) return user.status();
  if (*user == nullptr && call->caller != nullptr)
    return invalid_argument(
        "name a user, or create a cluster user's key in the keyspace 'default'");
  if (*user == nullptr) return invalid_argument("'user' is required without a login");
  if (label.size() > kv::auth::kNameBytesMax)
    return above_limit("'label'", kv::auth::kNameBytesMax, "bytes");
  if (Status s = check_visible("'label'", label); !s.ok()) return s;
  if (ttl_ms > kKeyTtlMsMax) return invalid_argument("'ttl_ms' must be at most 100 years");
  const VerbInputs& inputs = call->inputs;
  if (call->rules.service_key(inputs.key_id) != nullptr)
    return Status(Code::kBusy, "the random ID is in use: try again");
  size_t count = 0;
  for (const auto& [id, key] : call->rules.service_keys()) {
    if (key->user != (*user)->number) continue;
    if (key->expires_ms != 0 && key->expires_ms <= inputs.now_ms)
      call->erase(*key);
    else
      ++count;
  }
  if (count >= kv::auth::kUserServiceKeysMax)
    return above_limit("a user", kv::auth::kUserServiceKeysMax, "service keys");
  ServiceKey key{inputs.key_id,
                 (*user)->number,
                 inputs.key_sha256,
                 ttl_ms == 0 ? 0 : inputs.now_ms + ttl_ms,
                 label,
                 maker_of_new_key(*call)};
  if (kv::auth::is_cluster_id(maker_of(key))) {
    const User* maker = call->rules.user(maker_of(key));
    if (maker != nullptr) key.maker_epoch = maker->key_epoch;
    if (maker == nullptr) key.maker = 0;  // the caller's key has outlived its maker
  }
  call->put(key);
  Document out = key_document(call->rules, key);
  out["key"] = inputs.key_text;
  return out;
}

Result<Document> key_list(VerbCall* call) {
  const bool sees_all = call->caller == nullptr || call->rules.is_root(*call->caller);
  const Result<const User*> user = key_owner(call, sees_all ? nullptr : call->caller);
  if (!user) return user.status();
  Document keys = Document::array();
  for (const auto& [id, key] : call->rules.service_keys()) {
    if (*user == nullptr || key->user == (*user)->number)
      keys.push_back(key_document(call->rules, *key));
  }
  return Document{{"keys", std::move(keys)}};
}

Result<Document> key_delete(VerbCall* call) {
  const std::optional<uint64_t> id = call->arguments.number("id");
  if (!id) call->arguments.fail("'id' is required");
  if (Status s = call->arguments.finish(); !s.ok()) return s;
  const ServiceKey* key = call->rules.service_key(*id);
  if (key == nullptr) {
    return Status(Code::kNotFound, "there is no service key " + std::to_string(*id),
                  Reason::kServiceKeyNotFound);
  }
  call->erase(*key);
  return Document{{"id", *id}, {"deleted", true}};
}

}  // namespace kvstore::node::auth
