#include "sim/revocation/administrator.hpp"

#include <fmt/format.h>

#include "kv/commands/validate.hpp"

namespace kvstore::sim::revocation {

void submit(World* world, SimNode* node, const kv::Command& command, const kv::auth::Caller& caller,
            std::function<void(const node::ProposalOutcome&)> done) {
  auto proposal = std::make_unique<node::Proposal>();
  proposal->command = kv::encode_command(command, caller);
  proposal->classify(command);
  proposal->deadline_ms = node->clock_ms() + kRequestTimeoutMs;
  proposal->done = node::Completion<node::ProposalOutcome>(
      [world, done = std::move(done)](node::ProposalOutcome&& outcome) {
        world->after(0, [done, outcome = std::move(outcome)] { done(outcome); });
      });
  node->submit(std::move(proposal));
}

node::auth::VerbInputs Administrator::inputs() const {
  node::auth::VerbInputs made;
  made.secret = made.key_sha256 = std::string(kv::auth::kSecretBytes, 's');
  made.password_hash = fmt::format("hash {}", serial_);
  made.key_id = serial_;
  return made;
}

kv::auth::Change Administrator::run(const kv::auth::Rules& rules, const Verb& verb) const {
  const kv::auth::User* root = rules.user(kv::auth::kRootName);
  return node::auth::run_verb(rules, root, verb.name, verb.json, inputs()).value().change.value();
}

bool Administrator::set_up() {
  Policy policy;
  kv::auth::RulesPtr rules = std::make_shared<kv::auth::Rules>();
  std::map<std::string, std::string> records;
  const auto add = [&](const kv::auth::Change& change) {
    rules = rules->with(change).value();
    for (const auto& [key, value] : change.puts) records[key] = value;
  };
  add(node::auth::first_administrator(*rules, inputs()));
  for (size_t role = 0; role < kRoles; ++role) {
    add(run(*rules, {"auth.role.put", fmt::format(R"({{"name":"role{}"}})", role)}));
    for (size_t area = 0; area < kAreas; ++area) {
      if (world_.chance(70))
        add(run(*rules, set_access(&policy, role, area, kv::auth::kRead | kv::auth::kWrite)));
    }
  }
  for (size_t account = 0; account < kAccounts; ++account)
    add(run(*rules, create_user(&policy, account)));
  // Write all records with one change, to keep the run short.
  policy.on = world_.chance(60);
  kv::auth::Settings settings = rules->settings();
  settings.revision = 1;
  if (!policy.on) settings.mode = kv::auth::Mode::kObserve;
  records[std::string(kv::auth::kSettingsKey)] = encode(settings).second;
  const kv::auth::Change all{0, {records.begin(), records.end()}, {}};
  oracle_.expect(all, policy);
  const std::optional<size_t> leader = cluster_.leader();
  if (!leader || cluster_.wait(cluster_.propose(*leader, all)) != Code::kOk) return false;
  cluster_.caller = {rules->user(kv::auth::kRootName)->number};
  acknowledged_ = 1;
  return true;
}

void Administrator::change(SimNode* node) {
  const kv::auth::RulesPtr rules = node->machine().rules();
  if (rules->revision() == 0) return;
  Policy policy = oracle_.policy(rules->revision());
  const kv::auth::Change change = run(*rules, random_edit(&policy));
  oracle_.expect(change, policy);
  const kv::auth::Caller root{cluster_.caller.user, 0, 0, rules->revision()};
  const uint64_t deadline_ms = node->clock_ms() + kRequestTimeoutMs;
  submit(&world_, node, change, root, [=, this](const node::ProposalOutcome& outcome) {
    // A leader with a full disk also reports NO_SPACE for a request that timed out.
    if (outcome.code == Code::kNoSpace && node->clock_ms() < deadline_ms)
      checker_.violated("the rules can always be changed", outcome.message);
    if (outcome.code != Code::kOk) return;
    acknowledged_ = std::max(acknowledged_, root.rules_stamp + 1);
    checker_.coverage().count(Fault::kRulesChanged);
    const std::optional<size_t> leader = cluster_.leader();
    if (leader && cluster_[*leader].raft().any_space_low())
      checker_.coverage().count(Fault::kRulesChangedWhenFull);
  });
}

Administrator::Verb Administrator::random_edit(Policy* policy) {
  if (!policy->on && world_.chance(30)) {
    policy->on = true;
    return {"auth.set", R"({"state":"on"})"};
  }
  if (world_.chance(50)) {
    const size_t role = world_.below(kRoles), area = world_.below(kAreas);
    const bool is_full = policy->access[role][area] == (kv::auth::kRead | kv::auth::kWrite);
    const auto access = static_cast<uint8_t>(is_full ? world_.below(3) : 3);
    return set_access(policy, role, area, access);
  }
  const size_t account = world_.below(kAccounts);
  return policy->accounts[account].incarnation == 0 ? create_user(policy, account)
                                                    : edit_user(policy, account);
}

Administrator::Verb Administrator::set_access(Policy* policy, size_t role, size_t area,
                                              uint8_t access) {
  static constexpr const char* kLists[] = {"", R"("read")", R"("write")", R"("read","write")"};
  policy->access[role][area] = access;
  const std::string range =
      fmt::format(R"("name":"role{}","prefix":"{}")", role, area_prefix(area));
  if (access == 0) return {"auth.role.revoke", fmt::format("{{{}}}", range)};
  return {"auth.role.grant", fmt::format(R"({{{},"access":[{}]}})", range, kLists[access])};
}

Administrator::Verb Administrator::create_user(Policy* policy, size_t account) {
  const size_t role = world_.below(kRoles);
  policy->accounts[account] = {++serial_, 1, 0, uint64_t{1} << role};
  return {"auth.user.put", fmt::format(R"({{"name":"{}","password":"first","roles":["role{}"]}})",
                                       account_name(account), role)};
}

Administrator::Verb Administrator::edit_user(Policy* policy, size_t account) {
  Policy::Account& edited = policy->accounts[account];
  const std::string name = account_name(account);
  const uint64_t dice = world_.below(100);
  if (dice < 10) {
    edited = {};
    return {"auth.user.delete", fmt::format(R"({{"name":"{}"}})", name)};
  }
  if (dice < 35) {
    edited.session = ++serial_;
    edited.key = 0;  // the old password may have made it
    return {"auth.user.put", fmt::format(R"({{"name":"{}","password":"next"}})", name)};
  }
  if (dice < 70 && edited.key != 0)
    return {"auth.key.delete", fmt::format(R"({{"id":{}}})", std::exchange(edited.key, 0))};
  if (dice < 70) {
    edited.key = ++serial_;
    return {"auth.key.create", fmt::format(R"({{"user":"{}"}})", name)};
  }
  const size_t role = world_.below(kRoles);
  edited.roles.flip(role);
  return {edited.roles[role] ? "auth.user.grant" : "auth.user.revoke",
          fmt::format(R"({{"name":"{}","role":"role{}"}})", name, role)};
}

}  // namespace kvstore::sim::revocation
