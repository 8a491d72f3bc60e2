#include "node/auth/verb_call.hpp"

#include <algorithm>

#include <kvstore/sdk/text/utf8.hpp>

namespace kvstore::node::auth {
namespace {

// Controls, and characters that are invisible or reorder text.  Some scripts need the joiners
// U+200C and U+200D.  UTF-8 sorts like its code points.
constexpr std::pair<Bytes, Bytes> kHiddenCharacters[] = {{"", "\x1f"},
                                                         {"\x7f", "\u009f"},
                                                         {"\u00ad", "\u00ad"},
                                                         {"\u061c", "\u061c"},
                                                         {"\u180e", "\u180e"},
                                                         {"\u200b", "\u200b"},
                                                         {"\xe2\x80\x8e", "\xe2\x80\x8f"},
                                                         {"\u2028", "\xe2\x80\xae"},
                                                         {"\u2060", "\u206f"},
                                                         {"\ufeff", "\ufeff"},
                                                         {"\ufff9", "\ufffb"},
                                                         {"\U000e0000", "\U000e007f"}};

}  // namespace

Status no_such_user(const Rules& rules, const std::string& name) {
  return {Code::kNotFound,
          rules.cluster_user(name) == nullptr
              ? "there is no user '" + name + "'"
              : "'" + name +
                    "' is a cluster user: this keyspace can only grant and revoke its "
                    "roles, so use the keyspace 'default'",
          Reason::kUserNotFound};
}

Status no_such_role(const std::string& name) {
  return {Code::kNotFound, "there is no role '" + name + "'", Reason::kRoleNotFound};
}

Status above_limit(const std::string& owner, size_t max, const char* what) {
  return invalid_argument(owner + " can have at most " + std::to_string(max) + " " + what);
}

Status only_in_default(const std::string& what) {
  return invalid_argument(what + " concerns the whole cluster: use the keyspace 'default'");
}

Status check_visible(const char* field, Bytes text) {
  for (size_t at = 0; at < text.size();) {
    const Bytes c = text.substr(at, sdk::utf8_length(text.substr(at)));
    const auto has_c = [c](const auto& range) { return range.first <= c && c <= range.second; };
    if (std::ranges::any_of(kHiddenCharacters, has_c)) {
      return invalid_argument(std::string(field) +
                              " has a control or invisible character at byte " +
                              std::to_string(at) + ": remove it");
    }
    at += c.size();
  }
  return Status();
}

Result<Document> with_created(bool created, Result<Document> document) {
  if (document) (*document)["created"] = created;
  return document;
}

const User* find_user(const Rules& rules, Bytes name) {
  const User* local = rules.user(name);
  return local != nullptr ? local : rules.cluster_user(name);
}

const Role* held_role(const Rules& rules, const User& user, Bytes name) {
  for (const uint64_t number : user.roles) {
    const Role* role = rules.role(number);
    if (role != nullptr && role->name == name) return role;
  }
  return nullptr;
}

}  // namespace kvstore::node::auth
