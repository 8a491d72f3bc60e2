#include "kv/mirror/rules_copy.hpp"

#include <algorithm>

namespace kvstore::kv {
namespace {

using RuleRecords = std::map<std::string, std::string>;

// Requires that auth is on in `own`.
Status keep_root(const auth::Rules& own, auth::Settings* settings, RuleRecords* records) {
  auth::User own_root = *own.user(auth::kRootName);
  auth::Role own_role = *own.role(auth::kRootName);
  own_root.number = own_role.number = auth::kStandbyRootNumber;
  const auto& [role_key, role_value] = *records->insert(encode(own_role)).first;
  auto& [user_key, user_value] = *records->insert(encode(own_root)).first;
  const Result<auth::Role> role = auth::decode_role(role_key, role_value);
  Result<auth::User> root = role ? auth::decode_user(user_key, user_value) : role.status();
  if (!root) return invalid(root.status().message());
  if (!own_root.password_hash.empty()) root->password_hash = own_root.password_hash;
  root->generation = own_root.generation;
  if (std::ranges::count(root->roles, role->number) == 0) root->roles = {role->number};
  user_value = encode(*root).second;
  settings->next_number = std::max({settings->next_number, root->number + 1, role->number + 1});
  return Status();
}

}  // namespace

RuleRecords records_of(const auth::Rules& rules) {
  RuleRecords records;
  if (rules.revision() != 0) records.insert(encode(rules.settings()));
  for (const auto& [name, user] : rules.users()) records.insert(encode(*user));
  for (const auto& [name, role] : rules.roles()) records.insert(encode(*role));
  for (const auto& [id, key] : rules.service_keys()) records.insert(encode(*key));
  for (const auto& [name, grant] : rules.records().grants) records.insert(encode(*grant));
  return records;
}

Result<auth::Change> copy_of_rules(const auth::Rules& own, const SystemEvent& event,
                                   Bytes session_secret) {
  const RuleRecords before = records_of(own);
  RuleRecords after = event.has_all_rules ? RuleRecords() : before;
  for (size_t i = 0; i < event.keys.size(); i++) {
    after.erase(event.keys[i]);
    if (!event.values[i].empty()) after[event.keys[i]] = event.values[i];
  }
  std::string& stored = after[std::string(auth::kSettingsKey)];
  Result<auth::Settings> settings = stored.empty() ? own.settings() : auth::decode_settings(stored);
  if (!settings) return invalid(settings.status().message());
  settings->revision = own.revision() + 1;
  settings->session_secret = session_secret;
  if (!event.has_all_rules)
    settings->next_number = std::max(settings->next_number, own.settings().next_number);
  // Only a source that closes an open standby decides whether the cluster users get in.
  if (own.mode() == auth::Mode::kOn || settings->mode != auth::Mode::kOn)
    settings->scope = own.settings().scope;
  if (own.mode() == auth::Mode::kOn) {
    settings->mode = auth::Mode::kOn;
    if (Status s = keep_root(own, &*settings, &after); !s.ok()) return s;
  }
  stored = encode(*settings).second;

  auth::Change change{own.revision(), {}, {}};
  std::ranges::set_difference(after, before, std::back_inserter(change.puts));
  for (const auto& [key, value] : before) {
    if (!after.contains(key)) change.deletes.push_back(key);
  }
  return change;
}

bool is_local_rules_change(const auth::Rules& own, const auth::Change& change) {
  const auth::User* root = own.user(auth::kRootName);
  return root != nullptr && change.deletes.empty() &&
         std::ranges::all_of(change.puts, [root](const auth::Record& record) {
           return record.first == auth::kSettingsKey || record.first == encode(*root).first;
         });
}

}  // namespace kvstore::kv
