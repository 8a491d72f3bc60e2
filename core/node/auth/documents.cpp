#include "node/auth/documents.hpp"

#include <algorithm>
#include <array>

#include "kv/auth/password_hash.hpp"
#include "kv/commands/validate.hpp"
#include "node/json_bytes.hpp"

namespace kvstore::node::auth {
namespace {

using JsonType = nlohmann::json::value_t;
using Names = std::array<const char*, 3>;

constexpr size_t kClaimBytesMax = 512;  // also for an issuer

// In the order of their bits or values.
constexpr Names kAccessNames = {"read", "write", "grant"};
constexpr Names kCapabilityNames = {"maintain", "members", "backup"};
constexpr Names kModeNames = {"off", "observe", "on"};

std::optional<size_t> index_of_name(Bytes name, const Names& names, const char* field,
                                    Arguments* arguments) {
  const auto* found = std::ranges::find(names, name);
  if (found != names.end()) return found - names.begin();
  arguments->fail(quote_field(field) + " accepts only " + names[0] + ", " + names[1] + " and " +
                  names[2]);
  return std::nullopt;
}

std::optional<uint8_t> take_bits(const char* field, const Names& names, Arguments* arguments) {
  const auto given = arguments->texts(field);
  if (!given) return std::nullopt;
  int bits = 0;
  for (const std::string& name : *given) {
    if (const auto index = index_of_name(name, names, field, arguments)) bits |= 1 << *index;
  }
  return static_cast<uint8_t>(bits);
}

Document names_of_bits(uint8_t bits, const Names& names) {
  Document out = Document::array();
  for (size_t i = 0; i < names.size(); ++i) {
    if ((bits >> i & 1) != 0) out.push_back(names[i]);
  }
  return out;
}

void set_bytes(const std::string& field, const std::string& bytes, Document* out) {
  if (sdk::is_utf8(bytes))
    (*out)[field] = bytes;
  else
    (*out)[field + "_base64"] = sdk::base64_encode(bytes);
}

Document permission_document(const kv::auth::Permission& permission) {
  using Kind = kv::Range::Kind;
  const kv::Range& range = permission.range;
  Document out = {{"access", names_of_bits(permission.access, kAccessNames)}};
  if (range.kind == Kind::kAll) {
    out["all"] = true;
    return out;
  }
  const char* field = range.kind == Kind::kKey      ? "key"
                      : range.kind == Kind::kPrefix ? "prefix"
                                                    : "start";
  set_bytes(field, range.key, &out);
  if (range.kind == Kind::kUntil) set_bytes("end", range.end, &out);
  return out;
}

}  // namespace

std::string Arguments::name(const char* field) {
  std::string name = text(field).value_or("");
  // Basic authentication ends the name at the first colon.
  const auto is_forbidden = [](unsigned char c) { return c < ' ' || c == 0x7f || c == ':'; };
  if (name.empty() || name.size() > kv::auth::kNameBytesMax ||
      std::ranges::any_of(name, is_forbidden)) {
    fail(quote_field(field) + " must have 1 to " + std::to_string(kv::auth::kNameBytesMax) +
         " bytes, without control characters and ':'");
  }
  return name;
}

std::optional<std::string> Arguments::password() {
  std::optional<std::string> password = text("password");
  if (!password || kv::auth::is_valid_password(*password)) return password;
  fail("'password' must have 1 to " + std::to_string(kv::auth::kPasswordBytesMax) +
       " bytes, none of them 0");
  return std::nullopt;
}

std::optional<std::string> Arguments::password_hash() {
  std::optional<std::string> hash = text("password_hash");
  if (!hash || kv::auth::is_supported_hash(*hash)) return hash;
  fail("'password_hash' must be a yescrypt hash of cost 1 to 8, or a bcrypt hash of cost 4 to 14");
  return std::nullopt;
}

std::string Arguments::issuer() {
  const std::optional<std::string> url = text("issuer");
  if (url && (url->empty() || url->size() > kClaimBytesMax))
    fail("'issuer' must have 1 to " + std::to_string(kClaimBytesMax) + " bytes");
  return url.value_or("");
}

std::vector<kv::auth::Claim> Arguments::claims(bool is_required) {
  std::vector<kv::auth::Claim> out;
  if (const auto* given = take("claims", JsonType::object, "an object of strings")) {
    for (const auto& [name, value] : given->items())
      out.emplace_back(name, value.is_string() ? value.get<std::string>() : "");
  }
  const auto is_valid = [](const kv::auth::Claim& claim) {
    return !claim.first.empty() && !claim.second.empty() &&
           claim.first.size() + claim.second.size() <= kClaimBytesMax;
  };
  if (out.empty() == is_required) fail("'issuer' and 'claims' must be given together");
  if (out.size() > kv::auth::kUserClaimsMax || !std::ranges::all_of(out, is_valid)) {
    fail("'claims' must have at most " + std::to_string(kv::auth::kUserClaimsMax) +
         " strings, none empty, and each with its name at most " + std::to_string(kClaimBytesMax) +
         " bytes long");
  }
  return out;
}

kv::auth::Mode Arguments::mode() {
  const auto index = index_of_name(text("state").value_or(""), kModeNames, "state", this);
  return static_cast<kv::auth::Mode>(index.value_or(0));
}

std::optional<uint8_t> Arguments::capabilities() {
  return take_bits("capabilities", kCapabilityNames, this);
}

kv::Range Arguments::range() {
  using Kind = kv::Range::Kind;
  const auto key = bytes("key"), prefix = bytes("prefix"), start = bytes("start"),
             end = bytes("end");
  const bool all = boolean("all").value_or(false);
  if (key.has_value() + prefix.has_value() + start.has_value() + all != 1 || (end && !start)) {
    fail(
        "a range needs exactly one of 'key', 'prefix', 'start' (with an optional 'end') and 'all'");
    return {};
  }
  const kv::Range range = key      ? kv::Range{Kind::kKey, *key, {}}
                          : prefix ? kv::Range{Kind::kPrefix, *prefix, {}}
                          : end    ? kv::Range{Kind::kUntil, *start, *end}
                          : start  ? kv::Range{Kind::kFrom, *start, {}}
                                   : kv::Range{Kind::kAll, {}, {}};
  // An empty variable in a script must not grant access to everything.
  if (!all && !end && range.key.empty()) fail("the range is empty; for all keys, use 'all'");
  if (end && *end <= *start) fail("'end' must be greater than 'start'");
  if (Status s = kv::validate_range(range); !s.ok()) fail(s.message());
  return range;
}

kv::auth::Permission Arguments::permission() {
  const uint8_t access = take_bits("access", kAccessNames, this).value_or(0);
  if (access == 0) fail("'access' must list at least one of read, write and grant");
  return {access, range()};
}

std::optional<std::vector<kv::auth::Permission>> Arguments::permissions() {
  const auto* list = take("permissions", JsonType::array, "a list of objects");
  if (list == nullptr) return std::nullopt;
  std::vector<kv::auth::Permission> out;
  for (const nlohmann::json& element : *list) {
    Arguments fields;
    fields.json_ = element;
    if (!element.is_object()) fields.fail("it must be an object");
    out.push_back(fields.permission());
    if (const Status s = fields.finish(); !s.ok()) {
      fail("permissions[" + std::to_string(out.size() - 1) + "]: " + s.message());
      return std::nullopt;
    }
  }
  return out;
}

const char* mode_name(kv::auth::Mode mode) {
  return kModeNames[static_cast<size_t>(mode)];
}

Document role_names(const kv::auth::Rules& rules, const kv::auth::User& user) {
  std::set<std::string> names;
  for (const uint64_t number : user.roles) {
    if (const auto* role = rules.role(number)) names.insert(role->name);
  }
  return names;
}

Document user_document(const kv::auth::Rules& rules, const kv::auth::User& user) {
  Document out{{"name", user.name},
               {"roles", role_names(rules, user)},
               {"has_password", !user.password_hash.empty()}};
  if (kv::auth::is_cluster_id(user.number)) out["cluster_user"] = true;
  if (!user.issuer.empty()) out["issuer"] = user.issuer;
  for (const auto& [name, value] : user.claims) out["claims"][name] = value;
  return out;
}

Document capability_names(uint8_t capabilities) {
  return names_of_bits(capabilities, kCapabilityNames);
}

Document role_document(const kv::auth::Role& role) {
  Document permissions = Document::array();
  for (const auto& permission : role.permissions)
    permissions.push_back(permission_document(permission));
  Document out{{"name", role.name},
               {"permissions", std::move(permissions)},
               {"capabilities", capability_names(role.capabilities)}};
  if (role.is_cluster_wide) out["cluster_wide"] = true;
  return out;
}

Document key_document(const kv::auth::Rules& rules, const kv::auth::ServiceKey& key) {
  const kv::auth::User* user = rules.user(key.user);
  Document out = {
      {"id", key.id}, {"user", user != nullptr ? user->name : ""}, {"label", key.label}};
  if (key.expires_ms != 0) out["expires_ms"] = key.expires_ms;
  const kv::auth::User* maker = rules.user(key.maker.value_or(0));
  if (maker != nullptr && kv::auth::is_cluster_id(maker->number)) out["made_by"] = maker->name;
  return out;
}

}  // namespace kvstore::node::auth
