#include "runtime/audit/fields.hpp"

#include <algorithm>

#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/control.hpp>
#include <kvstore/sdk/text/json.hpp>
#include <kvstore/sdk/text/utf8.hpp>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "kv/auth/records.hpp"
#include "seal/sha256.hpp"

namespace kvstore::node::runtime::audit {
namespace {

using Json = nlohmann::json;

// The arguments that are copied.  All others are left out, so that a new secret stays out too.
constexpr const char* kTextArguments[] = {"name",    "user",    "role",  "label", "state",
                                          "node_id", "address", "alarm", "issuer"};
// Only for the verbs that move replicas.  In others, such a field could hold a password.
constexpr const char* kNodeArguments[] = {"from", "to", "old", "new"};
constexpr const char* kListArguments[] = {"roles", "access", "capabilities", "nodes", "lost"};
constexpr const char* kNumberArguments[] = {"id",     "ttl_ms",    "revision", "keys_max",
                                            "force",  "bytes_max", "learner",  "existing",
                                            "exists", "replicas",  "dry_run",  "cluster_wide"};
constexpr const char* kKeyArguments[] = {"key", "prefix", "start", "end"};
constexpr const char* kResultNumbers[] = {"id", "created", "deleted", "rules_revision",
                                          "feature_level"};

// Larger responses are lists, which have none of kResultNumbers.
constexpr size_t kResponseBytesMax = 1 << 20;

void add_name(Bytes name, std::string* out) {
  out->append(",\"").append(name).append("\":");
}

void add_quoted(Bytes text, std::string* out) {
  out->push_back('"');
  while (true) {
    const auto special = std::find_if(text.begin(), text.end(), [](unsigned char c) {
      return c < 0x20 || c >= 0x7F || c == '"' || c == '\\';
    });
    const auto plain = static_cast<size_t>(special - text.begin());
    out->append(text.data(), plain);
    text.remove_prefix(plain);
    if (text.empty()) break;
    const Bytes character = text.substr(0, sdk::utf8_length(text));
    if (character.empty()) {
      out->append("\\ufffd");
    } else if (const auto code = sdk::control_code(character)) {
      out->append(fmt::format("\\u{:04x}", *code));
    } else {
      if (character.size() == 1) out->push_back('\\');
      out->append(character);
    }
    text.remove_prefix(std::max<size_t>(character.size(), 1));
  }
  out->push_back('"');
}

void add_key(Bytes name, Bytes key, bool hash, std::string* out) {
  out->append(",\"").append(name);
  if (hash) {
    out->append("_sha256\":\"").append(seal::sha256_hex(key)).push_back('"');
    return;
  }
  const Bytes shown = key.substr(0, kKeyBytesMax);
  if (sdk::is_utf8(shown)) {
    out->append("\":");
    add_quoted(shown, out);
  } else {
    out->append("_base64\":\"").append(sdk::base64_encode(shown)).push_back('"');
  }
  if (shown.size() < key.size()) add_number(std::string(name) + "_bytes", key.size(), out);
}

// Appends members as an object or elements as an array.  Each of them has a leading comma.
void add_enclosed(char open, Bytes items, char close, std::string* out) {
  out->append(1, open).append(items.substr(items.empty() ? 0 : 1)).push_back(close);
}

// Returns null if `object` is not an object or has no such member.
const Json& member(const Json& object, std::string_view name) {
  static const Json kNull;
  const auto found = object.find(name);
  return found == object.end() ? kNull : *found;
}

Bytes text_of(const Json& string) {
  return string.get_ref<const std::string&>();
}

// Copies a number or a boolean.  Large ids may be strings of digits.
void copy_number(const Json& object, const char* name, std::string* out) {
  const Json& value = member(object, name);
  if (value.is_number() || value.is_boolean()) {
    add_name(name, out);
    out->append(value.dump());
  } else if (value.is_string() && text_of(value).size() <= 20 &&
             text_of(value).find_first_not_of("0123456789") == Bytes::npos) {
    add_text(name, text_of(value), out);
  }
}

void copy_lists(const Json& object, std::string* out) {
  for (const char* name : kListArguments) {
    const Json& list = member(object, name);
    if (!list.is_array()) continue;
    // A valid list is longer than the limit only if it repeats names.
    std::vector<Bytes> seen;
    std::string items;
    for (const Json& item : list) {
      if (!item.is_string() || seen.size() == kv::auth::kUserRolesMax) continue;
      if (std::find(seen.begin(), seen.end(), text_of(item)) != seen.end()) continue;
      seen.push_back(text_of(item));
      items.push_back(',');
      add_quoted(seen.back().substr(0, kTextBytesMax), &items);
    }
    add_name(name, out);
    add_enclosed('[', items, ']', out);
  }
}

void copy_range(const Json& object, bool hash, std::string* out) {
  for (const std::string name : kKeyArguments) {
    const Json& plain = member(object, name);
    const Json& encoded = member(object, name + "_base64");
    if (plain.is_string()) {
      add_key(name, text_of(plain), hash, out);
    } else if (encoded.is_string()) {
      if (const auto key = sdk::base64_decode(text_of(encoded))) add_key(name, *key, hash, out);
    }
  }
  copy_number(object, "all", out);
}

void copy_permissions(const Json& list, bool hash, std::string* out) {
  if (!list.is_array()) return;
  std::string items;
  const size_t shown = std::min(list.size(), kv::auth::kRolePermissionsMax);
  for (size_t i = 0; i < shown; ++i) {
    std::string members;
    copy_range(list[i], hash, &members);
    copy_lists(list[i], &members);
    items.push_back(',');
    add_enclosed('{', members, '}', &items);
  }
  add_name("permissions", out);
  add_enclosed('[', items, ']', out);
  if (shown < list.size()) add_number("omitted", list.size() - shown, out);
}

void add_object(Bytes name, Bytes members, std::string* out) {
  if (members.empty()) return;
  add_name(name, out);
  add_enclosed('{', members, '}', out);
}

}  // namespace

void add_text(Bytes name, Bytes text, std::string* out) {
  add_name(name, out);
  add_quoted(text.substr(0, kTextBytesMax), out);
}

void add_number(Bytes name, uint64_t number, std::string* out) {
  add_name(name, out);
  const fmt::format_int digits(number);
  out->append(digits.data(), digits.size());
}

void add_range(const kv::Range& range, bool hash, std::string* out) {
  using Kind = kv::Range::Kind;
  switch (range.kind) {
    case Kind::kKey:
      return add_key("key", range.key, hash, out);
    case Kind::kPrefix:
      return add_key("prefix", range.key, hash, out);
    case Kind::kFrom:
      return add_key("start", range.key, hash, out);
    case Kind::kUntil:
      add_key("start", range.key, hash, out);
      return add_key("end", range.end, hash, out);
    case Kind::kAll:
      out->append(R"(,"all":true)");
  }
}

void add_arguments(Verb::Arguments shown, Bytes json, bool hash, std::string* out) {
  using enum Verb::Arguments;
  if (shown == kOmitted) return;
  const Json request = sdk::parse_json<Json>(json);
  if (!request.is_object()) return;
  std::string members;
  const auto copy_text = [&](const char* name) {
    const Json& value = member(request, name);
    if (value.is_string()) add_text(name, text_of(value), &members);
  };
  for (const char* name : kTextArguments) copy_text(name);
  if (shown == kNodes) {
    for (const char* name : kNodeArguments) copy_text(name);
  }
  if (shown == kPromote) copy_text("promotion");
  if (shown == kPeerId) {
    const Json& peer = member(member(request, "peer"), "cluster_id");
    if (peer.is_string()) add_text("peer", text_of(peer), &members);
  }
  if (shown == kRestore) copy_text("restore_on");
  for (const char* name : kNumberArguments) copy_number(request, name, &members);
  // For other verbs, a field `key` could be a service key.
  if (shown == kRanges) {
    copy_range(request, hash, &members);
    copy_permissions(member(request, "permissions"), hash, &members);
  }
  copy_lists(request, &members);
  if (shown == kSecret) {
    if (member(request, "claims").is_object())
      add_text("claims", request["claims"].dump(), &members);
    const bool sets = !member(request, "password").is_null() || request.contains("password_hash");
    if (sets || request.contains("password"))
      add_text("password_change", sets ? "set" : "removed", &members);
  }
  add_object("args", members, out);
}

void add_response(Bytes json, bool is_ok, std::string* out) {
  if (json.empty() || json.size() > kResponseBytesMax) return;
  const Json response = sdk::parse_json<Json>(json);
  if (!is_ok) {
    const Json& code = member(response, "code");
    if (code.is_string()) add_text("code", text_of(code), out);
    return;
  }
  std::string members;
  for (const char* name : kResultNumbers) copy_number(response, name, &members);
  add_object("result", members, out);
}

}  // namespace kvstore::node::runtime::audit
