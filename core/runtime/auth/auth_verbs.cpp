#include "runtime/auth/auth_verbs.hpp"

#include <algorithm>
#include <utility>

#include <kvstore/sdk/text/host_port.hpp>
#include <kvstore/sdk/text/json.hpp>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "base/codec.hpp"
#include "base/log.hpp"
#include "kv/commands/command_codec.hpp"
#include "kv/commands/validate.hpp"
#include "kv/mirror/state.hpp"
#include "node/arguments.hpp"
#include "node/auth/verbs.hpp"
#include "node/json_bytes.hpp"
#include "runtime/auth/tokens.hpp"
#include "seal/sha256.hpp"

namespace kvstore::node::runtime {
namespace {

// Ids of service keys must be exact in JSON.
constexpr uint64_t kKeyIdMax = (uint64_t{1} << 53) - 1;
// The limit on the wait for the keyspaces, if a change takes no access away.
constexpr uint64_t kGrantWaitMs = 2'000;

// Returns why a member prevents turning auth on.  `status_json` is the response to cluster.status.
Status check_member_list(const std::string& status_json) {
  const auto status = sdk::parse_json<nlohmann::json>(status_json);
  if (!status.is_object() || status.value("source", "") != "leader")
    return {Code::kUnreachable, "the leader did not report the state of the members: try again"};
  std::vector<std::string> silent;
  for (const nlohmann::json& member : status.value("members", nlohmann::json::array())) {
    if (member.value("role", "") == "pending") continue;
    if (!member.value("healthy", false)) silent.push_back(member.value("node_id", ""));
  }
  if (silent.empty()) return Status();
  return {Code::kConflict,
          fmt::format("an unreachable member would go on serving reads without auth: start or "
                      "remove {}",
                      fmt::join(silent, ", ")),
          Reason::kNoContact};
}

bool are_all_on_loopback(const std::string& status_json) {
  const auto members =
      sdk::parse_json<nlohmann::json>(status_json).value("members", nlohmann::json::array());
  return std::all_of(members.begin(), members.end(), [](const nlohmann::json& member) {
    const auto address = sdk::parse_host_port(member.value("address", ""));
    return address && address->is_loopback();
  });
}

// etcd's API has no place for them in its response.
void log_revoked_keys(const std::string& response_json) {
  const auto response = sdk::parse_json<nlohmann::json>(response_json);
  if (!response.contains("revoked_keys")) return;
  KVS_LOG(kWarn, "auth", "revoked the service keys that the password of {} may have made: {}",
          response["name"].dump(), response["revoked_keys"].dump());
}

}  // namespace

Result<std::string> login_credential(const std::string& json) {
  Arguments arguments(json);
  const std::string user = arguments.required_text("user");
  const std::string password = arguments.text("password").value_or("");
  if (Status s = arguments.finish(); !s.ok()) return s;
  if (!arguments.has("password")) return invalid_argument("'password' is required");
  // No user has a colon in the name, and an empty name always fails.
  return basic_credential(user.find(':') == std::string::npos ? user : "", password);
}

auth::VerbInputs verb_inputs(const Gate& gate, const kv::auth::Rules& rules) {
  auth::VerbInputs inputs;
  inputs.now_ms = gate.parts().clock->wall_ms();
  inputs.secret = rules.settings().session_secret.empty() ? secure_random(kv::auth::kSecretBytes)
                                                          : rules.settings().secret;
  inputs.session_secret = secure_random(kv::auth::kSecretBytes);
  inputs.feature_level = gate.parts().machine->feature_level();
  inputs.is_keyspace = gate.parts().group != 0;
  const kv::MirrorStatePtr role = gate.parts().machine->role();
  inputs.is_primary = !role || role->is_primary();
  inputs.inherited_hash = gate.options().inherited_hash;
  // A restored keyspace has no such hash.  With its salt, an equal one can only be a copy.
  if (const Home* home = inputs.inherited_hash.empty() ? gate.home() : nullptr) {
    if (const kv::auth::User* root = home->rules->user(kv::auth::kRootName))
      inputs.inherited_hash = root->password_hash;
  }
  return inputs;
}

void propose_change(Gate* gate, kv::auth::Change change, const kv::auth::Caller& caller,
                    uint64_t deadline_ms, bool may_forward, std::function<void(Status)> done) {
  const kv::Command command(std::move(change));
  auto proposal = std::make_unique<Proposal>();
  proposal->command = kv::encode_command(command, caller);
  proposal->classify(command);
  proposal->deadline_ms = deadline_ms;
  proposal->may_forward = may_forward;
  proposal->done =
      Completion<ProposalOutcome>([gate, done = std::move(done)](ProposalOutcome&& outcome) {
        gate->post([done, status = outcome.status()] { done(status); });
      });
  gate->parts().raft_thread->submit(std::move(proposal));
}

struct AuthVerbs::Job {
  std::shared_ptr<void> owner;  // see Engine::Parts
  ControlPtr control;
  Verdict verdict;
  bool secure = false;
  std::string password_hash = {};
  bool members_checked = false;
  bool members_are_local = false;
  bool counted = false;  // by count_change()

  std::string source() const { return std::to_string(verdict.caller.user); }
};

void AuthVerbs::login(ControlPtr control, const Verdict& verdict) {
  gate_->post([this, control = std::shared_ptr(std::move(control)), caller = verdict.caller] {
    const uint64_t ttl_ms = gate_->options().session_ms;
    const Session session{kv::auth::number_in_default(caller.user), caller.generation,
                          gate_->parts().clock->wall_ms() + ttl_ms};
    // The session of a cluster user is one of `default`, and so works in every keyspace.
    const Home issuer = kv::auth::is_cluster_id(caller.user)
                            ? *gate_->home()
                            : Home{gate_->parts().machine->rules(), gate_->parts().cluster_id()};
    nlohmann::ordered_json out;
    out["token"] =
        make_session_token(session, issuer.rules->settings().session_secret, issuer.cluster_id);
    out["expires_ms"] = session.expires_ms;
    out["ttl_ms"] = ttl_ms;
    gate_->metrics().login(Status());
    control->finish(Code::kOk, {}, out.dump());
  });
}

void AuthVerbs::run(ControlPtr control, const Verdict& verdict, bool secure) {
  const auto job =
      std::make_shared<Job>(Job{gate_->parts().owner.lock(), std::move(control), verdict, secure});
  if (running_.try_acquire(job->source(), 1)) return begin(job);
  gate_->post([job] { job->control->fail({Code::kBusy, "too many auth requests are running"}); });
}

void AuthVerbs::begin(const JobPtr& job) {
  gate_->barrier(job->control->deadline_ms,
                 [this, job](Status status) { status.ok() ? step(job) : finish(job, status); });
}

// Runs again after each wait, because the rules may have changed.
void AuthVerbs::step(const JobPtr& job) {
  const Control& control = *job->control;
  const kv::auth::RulesPtr rules = gate_->parts().machine->rules();
  const Status allowed = control.from_node
                             ? Status()
                             : gate_->recheck(*rules, &job->verdict,
                                              {.arguments = &control.json, .action = control.verb});
  if (!allowed.ok()) return finish(job, allowed);

  const std::optional<std::string> password = auth::new_password(control.verb, control.json);
  if (password && !job->secure && !gate_->options().allows_plaintext) {
    return finish(job, {Code::kUnauthenticated,
                        "a password needs an encrypted connection: use TLS, or set "
                        "auth.allow_plaintext on the nodes",
                        Reason::kTlsRequired});
  }
  if (password && job->password_hash.empty()) {
    return gate_->hash(job->verdict.caller, *password, control.deadline_ms,
                       [this, job](Result<std::string> hash) {
                         if (!hash) return finish(job, hash.status());
                         job->password_hash = std::move(*hash);
                         step(job);
                       });
  }

  const std::optional<auth::NewMode> mode = auth::new_mode(control.verb, control.json);
  const bool wants_on = mode && mode->mode == kv::auth::Mode::kOn;
  if (mode && !wants_on && gate_->options().required) {
    return finish(job, {Code::kConflict,
                        "auth must stay on while auth.required is set: restart all nodes without "
                        "it first"});
  }
  const bool turns_on = wants_on && rules->mode() != kv::auth::Mode::kOn;
  if (turns_on && !job->members_checked) return check_members(job);
  execute(job, *rules, turns_on, (mode && mode->force) || job->members_are_local);
}

void AuthVerbs::check_members(const JobPtr& job) {
  auto on_response = [this, job](ControlOutcome&& outcome) {
    gate_->post([this, job, outcome = std::move(outcome)] {
      const Status status = outcome.code == Code::kOk ? check_member_list(outcome.json)
                                                      : Status(outcome.code, outcome.message);
      if (!status.ok()) return finish(job, status);
      job->members_checked = true;
      job->members_are_local =
          gate_->options().trusts_loopback && are_all_on_loopback(outcome.json);
      step(job);
    });
  };
  gate_->parts().raft_thread->control(own_request(Addressee::kCluster, "cluster.status", {},
                                                  job->control->deadline_ms,
                                                  std::move(on_response)));
}

void AuthVerbs::execute(const JobPtr& job, const kv::auth::Rules& rules, bool turns_on,
                        bool force) {
  const Control& control = *job->control;
  auth::VerbInputs inputs = verb_inputs(*gate_, rules);
  inputs.password_hash = job->password_hash;
  inputs.credential = job->verdict.caller;
  if (control.verb == "auth.key.create") {
    inputs.key_id = 1 + read_be64(secure_random(8).data()) % kKeyIdMax;
    inputs.key_text = make_service_key(inputs.key_id, inputs.secret);
    inputs.key_sha256 = seal::sha256(inputs.key_text);
  }
  kv::auth::Caller caller = job->verdict.caller;
  caller.rules_stamp = rules.stamp();
  const Result<kv::auth::UserPtr> user = rules.authenticate(caller);
  Result<auth::VerbResult> result =
      auth::run_verb(rules, user ? user->get() : nullptr, control.verb, control.json, inputs);
  // This may be the repetition of a revocation that is still pending.
  if (result.status().code() == Code::kNotFound)
    return cover(job, {auth::reach_of(control.verb)}, rules.revision(), result.status());
  if (!result) return finish(job, result.status());
  if (Status s = turns_on ? check_turning_on(rules, force) : Status(); !s.ok())
    return finish(job, s);
  if (!result->change)
    return cover(job, result->coverage, rules.revision(), Status(), std::move(result->json));
  const bool is_limited = rules.mode() == kv::auth::Mode::kOn && !rules.is_root(**user);
  if (is_limited && !std::exchange(job->counted, true)) {
    if (Status s = count_change(**user); !s.ok()) return finish(job, s);
  }
  const auto on_outcome = [this, job, json = std::move(result->json), coverage = result->coverage,
                           revision = rules.revision() + 1](const Status& status) {
    const bool in_time = gate_->parts().clock->now_ms() < job->control->deadline_ms;
    if (status.reason() == Reason::kRulesChanged && in_time) return begin(job);
    if (!status.ok()) return finish(job, status);
    log_revoked_keys(json);
    cover(job, coverage, revision, status, json);
  };
  propose_change(gate_, std::move(*result->change), caller, control.deadline_ms,
                 control.may_forward, on_outcome);
}

void AuthVerbs::cover(const JobPtr& job, const auth::Coverage& coverage, uint64_t revision,
                      const Status& outcome, std::string json) {
  const kv::StateMachine& machine = *gate_->parts().machine;
  // During a rolling upgrade, no keyspace follows, and the leader may not know the argument.
  if (machine.feature_level() < kv::kIdentityLevel) revision = 0;
  const bool has_work = revision != 0 || coverage.turns_on || coverage.sets_root_password;
  if (coverage.reach == auth::Reach::kNone || !machine.has_catalog() || !has_work)
    return finish(job, outcome, std::move(json));
  uint64_t deadline_ms = job->control->deadline_ms;
  if (coverage.reach == auth::Reach::kGrants)
    deadline_ms = std::min(deadline_ms, gate_->parts().clock->now_ms() + kGrantWaitMs);
  auto on_list = [=, this](ControlOutcome&& listed) {
    gate_->post([=, this, list = std::move(listed.json)] {
      const Status covered = auth::check_coverage(coverage, revision, list);
      finish(job, covered.ok() ? outcome : covered, json);
    });
  };
  const std::string arguments =
      revision != 0 ? text_of(nlohmann::json{{"rules_revision", revision}}) : "";
  gate_->parts().raft_thread->control(own_request(Addressee::kCluster, "keyspace.list", arguments,
                                                  deadline_ms, std::move(on_list)));
}

Status AuthVerbs::count_change(const kv::auth::User& user) {
  const uint64_t now_ms = gate_->parts().clock->now_ms();
  std::lock_guard lock(mutex_);
  std::erase_if(refilled_ms_, [now_ms](const auto& entry) { return entry.second <= now_ms; });
  uint64_t& refilled_ms = refilled_ms_.try_emplace(user.number, now_ms).first->second;
  if (refilled_ms + kUserChangeIntervalMs > now_ms + kUserChangesBurst * kUserChangeIntervalMs) {
    return {Code::kBusy,
            fmt::format("user '{}' changes the access rules too often: try again in {} ms",
                        user.name, kUserChangeIntervalMs)};
  }
  refilled_ms += kUserChangeIntervalMs;
  return Status();
}

Status AuthVerbs::check_turning_on(const kv::auth::Rules& rules, bool force) const {
  const kv::auth::User* root = rules.user(kv::auth::kRootName);
  KVS_ASSERT(root != nullptr);  // run_verb() has succeeded
  const uint64_t now_ms = gate_->parts().clock->wall_ms();
  const bool has_key = std::ranges::any_of(rules.service_keys(), [&](const auto& entry) {
    const kv::auth::ServiceKey& key = *entry.second;
    return key.user == root->number && (key.expires_ms == 0 || key.expires_ms > now_ms);
  });
  if (root->password_hash.empty() && !has_key && !gate_->options().client_certificates) {
    return {Code::kConflict,
            "root could not log in: give root a password or a service key, or set up client "
            "certificates",
            Reason::kRootRequired};
  }
  if (peers_tls_required_ || force || gate_->options().allows_plaintext) return Status();
  return {Code::kConflict,
          "anyone who can reach the Raft port could bypass auth: set tls.peers to 'required' (in "
          "kvstore-etcd: https:// peer URLs and --peer-trusted-ca-file). To accept the risk, use "
          "'force', "
          "or start the nodes with KVSTORE_SET=auth.allow_plaintext=true"};
}

void AuthVerbs::finish(const JobPtr& job, const Status& status, std::string json) {
  running_.release(job->source(), 1);
  if (!status.ok()) return job->control->fail(status);
  job->control->finish(Code::kOk, {}, std::move(json));
}

}  // namespace kvstore::node::runtime
