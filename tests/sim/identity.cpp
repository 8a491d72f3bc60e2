// Cluster users are created, granted roles and revoked while keyspaces come and go, and while
// processes, disks and links fail.  Clients skip the check of the node that receives a request,
// so only the directories stand between a revoked credential and the data.
#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include <fmt/format.h>

#include "kv/auth/directory.hpp"
#include "node/auth/verbs.hpp"
#include "sim/checker.hpp"
#include "sim/run.hpp"
#include "sim/trace.hpp"
#include "support/sim/sim_keyspaces.hpp"

namespace kvstore::sim {
namespace {

namespace auth = kv::auth;

class IdentityRun {
 public:
  explicit IdentityRun(const RunOptions& options)
      : cluster_(options.seed), world_(cluster_.world), sink_(&world_, options.trace) {
    for (const uint64_t nodes = world_.between(3, 4); cluster_.size() < nodes;) {
      SimConfig& config = cluster_[cluster_.add_node()].config;
      config.options.trailing_entries = world_.below(12);
      config.state_loss = world_.chance(50) ? StateLoss::kAnyPrefix : StateLoss::kToSync;
    }
    keyspaces_.emplace(&cluster_);
    keyspaces_->on_created = [this](const node::Keyspace& keyspace, SimNode& replica) {
      replica.probe = checker_of(keyspace.group);
    };
    result_.plan = fmt::format("cluster users on {} nodes", cluster_.size());
  }

  RunResult run() {
    world_.after_each = [this] { look(); };
    if (!set_up()) fail("liveness: the cluster forms", "");
    cluster_.network.faults.delay_max_us = world_.between(kMs, 20 * kMs);
    for (uint64_t steps = world_.between(10, 25); steps > 0 && good(); --steps) {
      if (world_.chance(40)) inject();
      administer();
      for (uint64_t n = world_.between(1, 6); n > 0 && good(); --n) {
        request();
        cluster_.run_for(world_.below(60 * kMs));
      }
    }
    if (good()) settle();
    if (good()) serve_without_default();
    world_.after_each = nullptr;
    keyspaces_.reset();
    result_.virtual_us = world_.now_us() - 1'000'000 * kMs;
    return std::move(result_);
  }

 private:
  static constexpr size_t kVoters = 3;  // a fourth node is host-only
  static constexpr uint64_t kCallMs = 1'000;
  static constexpr Bytes kHash =
      "$y$j75$aaaaaaaaaaaaaaaaaaaaaa$aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa";

  struct Credential {
    std::string name;
    auth::Caller caller;      // with the number in `default`; 0: anonymous
    bool is_revoked = false;  // that was acknowledged
  };
  struct Open {
    std::string refusal;  // the invariant that a success would violate; empty: none
    bool needs_role;      // it may get one while the request waits
    SimNode* replica;
    auth::Caller caller;
    WritePtr write;
    ReadCallPtr read;
  };

  bool good() const { return result_.good(); }
  void fail(const std::string& invariant, const std::string& what) {
    if (!good()) return;
    result_.invariant = invariant;
    result_.what = what;
    world_.stop();
  }

  Checker* checker_of(uint64_t group) {
    std::unique_ptr<Checker>& checker = checkers_[group];
    if (checker == nullptr)
      checker =
          std::make_unique<Checker>(&keyspaces_->group(group), &result_.coverage, all_invariants());
    return checker.get();
  }
  void look() {
    for (auto& [group, checker] : checkers_) {
      checker->look();
      if (checker->failed()) fail(checker->invariant(), checker->what());
    }
    std::erase_if(open_, [this](const Open& open) { return take_response(open); });
  }

  bool set_up() {
    if (!cluster_.form(kVoters)) return false;
    if (cluster_.size() > kVoters && !cluster_.add_host(0, kVoters)) return false;
    cluster_.run_until(
        [this] { return cluster_[0].machine().feature_level() >= kv::kIdentityLevel; });
    for (const char* name : {"a", "own"}) create(name);
    cluster_.run_for(kSecond);
    const node::Keyspace* own = keyspaces_->catalog()->find("own");
    if (own == nullptr) return false;
    // Its team secures it while the cluster is open, so it must stay separate.
    const uint64_t group = own->group;
    const auto secure = [&](SimCluster& replicas, size_t i) {
      return replicas.wait(replicas.propose(
          i, node::auth::first_administrator(*replicas[i].machine().rules(), inputs(true))));
    };
    SimCluster& replicas = keyspaces_->group(group);
    if (const auto leader = replicas.leader(); leader && secure(replicas, *leader) == Code::kOk)
      separate_group_ = group;
    const auto is_stored = [this](const char* verb, const char* json) {
      cluster_.run_until([this] { return cluster_.converged(); });
      return store(cluster_, 0, false, verb, json).has_value();
    };
    if (!is_stored("auth.role.put", R"({"name":"root"})") ||
        !is_stored("auth.role.put", R"({"name":"wide","cluster_wide":true,"permissions":)"
                                    R"([{"access":["read","write"],"all":true}]})") ||
        !is_stored("auth.user.put", R"({"name":"root","roles":["root"]})"))
      return false;
    cluster_.caller = {.user = home_->user(auth::kRootName)->number};
    return true;
  }

  // ---- the administrators

  node::auth::VerbInputs inputs(bool is_keyspace) {
    node::auth::VerbInputs given;
    given.secret = given.session_secret = fmt::format("{:032}", world_.random());
    given.feature_level = kv::kIdentityLevel;
    given.key_id = 1 + world_.below(1ULL << 50);
    given.key_sha256 = "digest";
    given.is_keyspace = is_keyspace;
    return given;
  }

  // Runs a verb as AuthVerbs does.  Returns nothing unless the change is certainly stored.
  std::optional<node::auth::VerbResult> store(SimCluster& group, size_t via, bool is_keyspace,
                                              const char* verb, const std::string& json) {
    const auth::RulesPtr rules = group[via].machine().rules();
    Result<node::auth::VerbResult> result =
        node::auth::run_verb(*rules, nullptr, verb, json, inputs(is_keyspace));
    if (!result || !result->change) return std::nullopt;
    sink_.say(fmt::format("{} {} on {}", verb, json, group[via].name()));
    result_.coverage.count(Fault::kRulesChanged);
    group.caller = cluster_.caller;
    if (is_keyspace) group.caller.user = auth::cluster_id_of(*home_, cluster_.caller.user);
    group.caller.rules_stamp = rules->stamp();
    if (group.wait(group.propose(via, *result->change, kCallMs), 2 * kSecond) != Code::kOk)
      return std::nullopt;
    if (!is_keyspace) home_ = *rules->with(*result->change);
    return *result;
  }

  // Returns true if the change is acknowledged for the whole cluster.
  bool change(const char* verb, const std::string& json) {
    const size_t via = world_.below(kVoters);
    const auto stored =
        cluster_[via].running() ? store(cluster_, via, false, verb, json) : std::nullopt;
    if (!stored || !cluster_[via].running()) return false;
    const auto call = std::make_shared<ControlCall>();
    const uint64_t revision = home_->revision();
    cluster_[via].control(node::own_request(
        node::Addressee::kCluster, "keyspace.list",
        fmt::format(R"({{"rules_revision":{}}})", revision), cluster_[via].clock_ms() + kCallMs,
        [call](node::ControlOutcome&& outcome) { call->outcome = std::move(outcome); }));
    cluster_.wait(call, 2 * kSecond);
    return node::auth::check_coverage(stored->coverage, revision,
                                      call->outcome ? call->outcome->json : "")
        .ok();
  }

  void create(const std::string& name) {
    const size_t via = world_.below(kVoters);
    if (!cluster_[via].running()) return;
    result_.coverage.count(Fault::kKeyspaceCreated);
    cluster_.control(
        via, "keyspace.create",
        fmt::format(R"({{"name":"{}","replicas":{}}})", name, world_.chance(50) ? 3 : 1));
  }

  void administer() {
    const std::string name = fmt::format("u{}", world_.below(2));
    const std::string named = fmt::format(R"({{"name":"{}"}})", name);
    const uint64_t dice = world_.below(100);
    if (!credentials_.front().is_revoked && dice < 50) {
      credentials_.front().is_revoked = change("auth.set", R"({"state":"on"})");
    } else if (dice < 12) {
      create(fmt::format("b{}", world_.below(3)));
    } else if (home_->user(name) == nullptr || dice < 30) {
      set_password(name);
    } else if (dice < 45) {
      change("auth.key.create", fmt::format(R"({{"user":"{}"}})", name));
    } else if (dice < 70) {
      grant(name);
    } else if (dice < 85 && !home_->service_keys().empty()) {
      revoke("auth.key.delete",
             fmt::format(R"({{"id":{}}})", home_->service_keys().begin()->first));
    } else {
      revoke("auth.user.delete", named);
    }
    issue_credentials();
  }

  void set_password(const std::string& name) {
    const auth::User* old = home_->user(name);
    const bool is_wide = old == nullptr && world_.chance(50);
    const std::string json =
        fmt::format(R"({{"name":"{}","exists":{},"password_hash":"{}"{}}})", name, old != nullptr,
                    kHash, is_wide ? R"(,"roles":["wide"])" : "");
    if (old != nullptr) return revoke("auth.user.put", json);
    change("auth.user.put", json);
  }

  void revoke(const char* verb, const std::string& json) {
    if (!change(verb, json)) return;
    for (Credential& one : credentials_) {
      if (one.caller.user != 0 && !home_->authenticate(one.caller)) one.is_revoked = true;
    }
  }

  // Every credential that is valid in the newest known rules is used from now on.
  void issue_credentials() {
    const auto issue = [this](const auth::User& user, const auth::Caller& caller) {
      if (std::ranges::count(credentials_, caller, &Credential::caller) == 0)
        credentials_.push_back({user.name, caller});
      if (!user.roles.empty()) wide_users_.insert(user.number);
    };
    for (const auto& [name, user] : home_->users()) issue(*user, {user->number, user->generation});
    for (const auto& [id, key] : home_->service_keys())
      issue(*home_->user(key->user), {.user = key->user, .service_key = id});
  }

  void grant(const std::string& name) {
    const auto [group, i] = some_replica();
    if (group == 0) return;
    SimCluster& replicas = keyspaces_->group(group);
    const auth::User* user = replicas[i].machine().rules()->cluster_user(name);
    if (user == nullptr) return;
    grants_.emplace(group, auth::number_in_default(user->number));
    store(replicas, i, true, "auth.user.grant",
          fmt::format(R"({{"name":"{}","role":"root"}})", name));
  }

  // ---- the clients

  // Returns a group and one of its replicas that a Gate would serve from, or the group 0.
  std::pair<uint64_t, size_t> some_replica() {
    const node::CatalogPtr catalog = keyspaces_->catalog();
    const node::Keyspace& keyspace = catalog->keyspaces[world_.below(catalog->keyspaces.size())];
    SimCluster& replicas = keyspaces_->group(keyspace.group);
    const size_t i = world_.below(std::max<size_t>(replicas.size(), 1));
    if (i == replicas.size() || !replicas[i].running() ||
        !node::serves_requests(replicas[i].view()))
      return {};
    const bool awaits_rules =
        keyspace.auth_mode != auth::Mode::kOff && replicas[i].machine().rules()->revision() == 0;
    return {awaits_rules ? 0 : keyspace.group, i};
  }

  void request() {
    const auto [group, i] = some_replica();
    if (group == 0) return;
    const Credential& credential = credentials_[world_.below(credentials_.size())];
    send(group, i, credential, /*writes=*/world_.chance(50));
  }

  std::string refusal_of(uint64_t group, const Credential& credential) const {
    if (group == separate_group_) return "a separate keyspace admits no cluster user";
    if (!credentials_.front().is_revoked) return "";  // auth may still be off
    return credential.is_revoked ? "a revoked credential works in no keyspace" : "";
  }

  WritePtr send(uint64_t group, size_t i, const Credential& credential, bool writes) {
    SimCluster& replicas = keyspaces_->group(group);
    replicas.caller = credential.caller;
    if (credential.caller.user != 0)
      replicas.caller.user = auth::cluster_id_of(*home_, credential.caller.user);
    ++result_.operations;
    open_.push_back({refusal_of(group, credential), credentials_.front().is_revoked, &replicas[i],
                     replicas.caller,
                     writes ? replicas.put(i, "k", credential.name, 2 * kCallMs) : nullptr,
                     writes ? nullptr : replicas.get(i, "k", 2 * kCallMs)});
    return open_.back().write;
  }

  bool take_response(const Open& open) {
    if (open.write ? !open.write->outcome : !open.read->outcome) return false;
    bool is_served =
        open.write ? open.write->outcome->status().ok() : open.read->outcome->code == Code::kOk;
    if (is_served && open.read) {
      const auth::RulesPtr rules =
          open.replica->running() ? open.replica->machine().rules() : nullptr;
      is_served = rules && (rules->mode() != auth::Mode::kOn || rules->authenticate(open.caller));
    }
    if (!is_served) return true;
    ++result_.acknowledged;
    const uint64_t user = auth::number_in_default(open.caller.user), group = open.replica->group();
    const std::string what =
        fmt::format("user {} in group {} on {}", user, group, open.replica->name());
    if (!open.refusal.empty()) fail(open.refusal, what);
    if (open.needs_role && !wide_users_.contains(user) && !grants_.contains({group, user}))
      fail("a new user inherits nothing", what);
    return true;
  }

  // ---- faults

  void inject() {
    const size_t i = world_.below(cluster_.size());
    SimNode& node = cluster_[i];
    const uint64_t dice = world_.below(100);
    if (dice < 35) return heal();
    if (!node.running()) return node.start();
    sink_.say(fmt::format("fault {} on {}", dice, node.name()));
    if (dice < 55) {
      result_.coverage.count(Fault::kPowerCut);
      node.crash(SimNode::Crash::kPower);
    } else if (dice < 70) {
      result_.coverage.count(Fault::kPartition);
      cluster_.isolate(i);
    } else {
      // Its replicas go on, and may lead, with an old copy of `default`.
      result_.coverage.count(Fault::kStateStall);
      node.disk_faults.state_stalled_until_us = world_.now_us() + world_.below(6 * kSecond);
    }
  }

  void heal() {
    cluster_.network.heal();
    for (size_t i = 0; i < cluster_.size(); ++i) {
      if (!cluster_[i].running()) cluster_[i].start();
    }
  }

  // ---- the end

  void settle() {
    heal();
    for (size_t i = 0; i < cluster_.size(); ++i) cluster_[i].disk_faults.state_stalled_until_us = 0;
    const auto is_covered = [this] {
      change("auth.set", R"({"state":"on"})");
      return change("auth.user.put", R"({"name":"root","roles":["root"]})") &&
             home_->mode() == auth::Mode::kOn;
    };
    for (int attempts = 60; good() && !is_covered(); cluster_.run_for(kSecond)) {
      if (--attempts == 0) return fail("liveness: every keyspace follows", "");
    }
    credentials_.front().is_revoked = true;
    cluster_.run_until([this] { return keyspaces_->settled(); });
    for (const node::Keyspace& keyspace : keyspaces_->catalog()->keyspaces) {
      SimCluster& replicas = keyspaces_->group(keyspace.group);
      const std::optional<size_t> leader = replicas.leader();
      if (!leader) continue;
      if (!replicas.states_agree()) fail("equal states", keyspace.name);
      check_directory(keyspace, *replicas[*leader].machine().rules());
      for (const Credential& credential : credentials_)
        send(keyspace.group, *leader, credential, /*writes=*/true);
    }
    cluster_.run_until([this] { return open_.empty(); });
  }

  void check_directory(const node::Keyspace& keyspace, const auth::Rules& rules) {
    const auth::RecordSet& listed = rules.directory();
    const bool has_secret =
        rules.settings().secret == home_->settings().secret ||
        std::ranges::any_of(listed.users,
                            [](const auto& user) { return !user.second->password_hash.empty(); }) ||
        std::ranges::any_of(listed.service_keys,
                            [](const auto& key) { return !key.second->sha256.empty(); });
    if (has_secret) fail("no keyspace has a secret of the cluster", keyspace.name);
    const bool is_listed = keyspace.group != separate_group_;
    if (rules.directory_state().version == home_->revision() &&
        (listed.users.size() != (is_listed ? home_->users().size() : 0) ||
         listed.service_keys.size() != (is_listed ? home_->service_keys().size() : 0)))
      fail("a directory has exactly the cluster users", keyspace.name);
  }

  // One node restarts while all others are down.  It serves the keyspaces that only it hosts.
  void serve_without_default() {
    const node::CatalogPtr catalog = keyspaces_->catalog();
    const auto alone = std::ranges::find_if(catalog->keyspaces, [this](const node::Keyspace& one) {
      return one.replicas.size() == 1 && one.group != separate_group_;
    });
    if (alone == catalog->keyspaces.end()) return;
    for (size_t i = 0; i < cluster_.size(); ++i) {
      cluster_.crash(i);
      if (cluster_[i].name() == alone->replicas.front().node_name) cluster_[i].start();
    }
    SimCluster& replicas = keyspaces_->group(alone->group);
    if (!replicas.wait_for_leader())
      return fail("liveness: a keyspace restarts alone", alone->name);
    const Credential root{"root", {.user = cluster_.caller.user}};
    wide_users_.insert(root.caller.user);
    const WritePtr write = send(alone->group, *replicas.leader(), root, /*writes=*/true);
    if (replicas.wait(write) != Code::kOk || !write->outcome->status().ok())
      fail("cluster users are served without 'default'", alone->name);
  }

  RunResult result_;
  SimCluster cluster_;
  World& world_;
  TraceSink sink_;
  std::map<uint64_t, std::unique_ptr<Checker>> checkers_;  // by group
  std::optional<SimKeyspaces> keyspaces_;
  auth::RulesPtr home_ = std::make_shared<const auth::Rules>();  // the newest that were stored
  std::vector<Credential> credentials_{{"anonymous", {}}};       // `auth on` revokes the first
  std::set<uint64_t> wide_users_;
  std::set<std::pair<uint64_t, uint64_t>>
      grants_;  // a group and a user, if it may have been stored
  uint64_t separate_group_ = 0;
  std::vector<Open> open_;
};

}  // namespace

RunResult run_identity(const RunOptions& options) {
  return IdentityRun(options).run();
}

}  // namespace kvstore::sim
