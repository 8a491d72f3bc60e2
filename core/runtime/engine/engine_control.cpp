// Verbs and metrics: kvs_engine.control and kvs_engine.metrics.
#include <utility>

#include <kvstore/sdk/text/json.hpp>

#include <nlohmann/json.hpp>

#include "node/json_bytes.hpp"
#include "node/verb_table.hpp"
#include "plugin/slice.hpp"
#include "plugin/status.hpp"
#include "runtime/engine/engine.hpp"
#include "runtime/engine/engine_convert.hpp"

namespace kvstore::node::runtime {
namespace {

// This node's own revision may be before or after the verb.  It must do if the leader is too old.
uint64_t revision_of(const Verb& verb, const ControlOutcome& outcome, uint64_t own) {
  if (verb.effect != Verb::Effect::kRevision) return own;
  const auto response = sdk::parse_json<nlohmann::json>(outcome.json);
  const auto found = response.find("revision");
  return found != response.end() && found->is_number_unsigned() ? found->get<uint64_t>() : own;
}

// Adds the check of auth.required. The messages of the checks name nodes and files, so only users
// see them.
void adjust_health(const Gate& gate, bool is_anonymous, ControlOutcome* outcome) {
  const bool hides = is_anonymous && gate.enforces();
  if (!hides && !gate.options().required) return;
  auto health = sdk::parse_json<nlohmann::ordered_json>(outcome->json);
  if (health.is_object() && gate.options().required) {
    const bool waits = gate.awaits_administrator();
    const char* problem = "auth.required is set, and the access rules are not on yet";
    health["checks"]["auth"] = {{"ok", !waits}, {"message", waits ? problem : "ok"}};
    if (waits) health["status"] = "unavailable";
    if (waits && outcome->code == Code::kOk) *outcome = {Code::kUnreachable, problem, {}};
  }
  if (hides && outcome->code != Code::kOk) outcome->message = "the node is unavailable";
  if (!health.is_object()) return;
  for (auto& check : health["checks"]) {
    if (hides) check["message"] = check.value("ok", false) ? "ok" : "failed";
  }
  outcome->json = text_of(health);
}

// Tells a plugin whether its own limits need shares, and whether the engine refuses its clients.
void add_gate_status(const Gate& gate, ControlOutcome* outcome) {
  auto status = sdk::parse_json<nlohmann::ordered_json>(outcome->json);
  if (!status.is_object()) return;
  status["auth_enforced"] = gate.enforces();
  if (gate.catching_up()) status["catching_up"] = true;
  outcome->json = text_of(status);
}

struct ControlRequest {
  Engine::Frontend* frontend;
  AuditRecord audit;
  MeterPtr meter;
  std::string verb;
  const Verb* row;
  std::string json;
  uint64_t deadline_ms;
  uint32_t flags;
  bool from_plugin;  // a NULL call
  kvs_done done;
  void* user;
  Budget::Claim claim = {};
  Budget* budget = nullptr;

  bool is_login() const { return row->server == Verb::Server::kLogin; }

  Access access() const {
    if (is_login()) return {.login = true};
    return {.arguments = &json,
            .action = verb,
            .early = row->availability >= Verb::Availability::kEarly,
            .diagnostic = row->availability >= Verb::Availability::kStatus,
            .probe = row->availability == Verb::Availability::kProbe};
  }
  uint64_t bytes() const { return verb.size() + json.size(); }

  Status start(const Verdict& verdict) {
    Engine& engine = frontend->engine();
    const auto acquire = [&](Budget* from) {
      budget = from;
      claim = {};
      return budget->try_acquire(0, verdict.limited_user, &claim, engine.share());
    };
    if (!acquire(&engine.reads()) &&
        !(row->is_urgent() && acquire(&engine.parts().budgets->urgent)))
      return {Code::kBusy, "too many requests are waiting"};
    auto control = std::make_unique<Control>();
    control->verb = verb;
    control->json = std::move(json);
    control->deadline_ms = deadline_ms;
    control->may_forward = (flags & KVS_CALL_NO_FORWARD) == 0;
    control->caller = verdict.caller;
    control->from_node = from_plugin;
    control->done = Completion<ControlOutcome>(
        [request = *this, is_anonymous = verdict.user.empty() && !from_plugin](
            ControlOutcome&& outcome) { request.complete(is_anonymous, std::move(outcome)); });
    if (is_login()) {
      engine.auth_verbs().login(std::move(control), verdict);
    } else if (row->server == Verb::Server::kRules) {
      engine.auth_verbs().run(std::move(control), verdict, (flags & KVS_CALL_SECURE) != 0);
    } else if (row->server == Verb::Server::kMirror) {
      engine.mirror_verbs().run(std::move(control), verdict);
    } else {
      engine.parts().raft_thread->control(std::move(control), may_defer(flags, verdict));
    }
    return Status();
  }

  void complete(bool is_anonymous, ControlOutcome outcome) const {
    Engine& engine = frontend->engine();
    if (verb == "health") adjust_health(engine.gate(), is_anonymous, &outcome);
    if (verb == "cluster.status" && from_plugin) add_gate_status(engine.gate(), &outcome);
    // Clients do not repeat a request of unknown outcome, but these are safe to repeat.
    const bool is_reading = row->effect == Verb::Effect::kNone;
    if (outcome.code == Code::kIndeterminate &&
        (is_reading || row->effect == Verb::Effect::kRenewal))
      outcome = {Code::kTimeout, "the leader did not respond: try again", {}};
    std::shared_ptr<const NodeView> view = engine.view();
    kvs_result r =
        make_result(outcome.code, outcome.message, {view ? view->term : raft::Term{}, {}},
                    view.get(), frontend->name());
    r.revision = revision_of(*row, outcome, engine.parts().machine->revision());
    r.json = plugin::to_slice(outcome.json);
    if (outcome.code == Code::kIndeterminate) r.committed = KVS_COMMITTED_UNKNOWN;
    if (outcome.code == Code::kOk && !is_reading) r.committed = KVS_COMMITTED_YES;
    budget->release(0);
    meter->finish(&RequestCost::consensus_ns);
    audit.finish(r);
    done(user, &r);
  }

  void fail(const Verdict& verdict) const {
    if (is_login()) frontend->engine().gate().metrics().login(verdict.status);
    done(user, RefusalResult(verdict).get());
  }
};

}  // namespace

kvs_status engine_control(void* ctx, const kvs_call* call, const char* verb, const kvs_slice* json,
                          kvs_done done, void* user, kvs_error* err) noexcept {
  auto* frontend = static_cast<Engine::Frontend*>(ctx);
  Gate& gate = frontend->engine().gate();
  const Verb& row = verb_named(verb);
  Result<kvs_call> c =
      row.caller == Verb::Caller::kNull ? optional_call_from_abi(call) : call_from_abi(call);
  if (!c) return plugin::fill_error(err, c.status());
  const Bytes arguments = json != nullptr ? plugin::to_bytes(*json) : Bytes();
  using enum RequestMeter::Kind;
  ControlRequest request{
      frontend,
      frontend->audit(*c, Bytes(verb), arguments),
      frontend->meter(*c, row.name, row.name.starts_with("lease.") ? kExempt : kUntimed),
      verb,
      &row,
      std::string(arguments),
      gate.deadline_ms(*c),
      c->flags,
      call == nullptr,
      done,
      user};
  if (request.from_plugin) return plugin::fill_error(err, request.start(Verdict()));
  if (!request.is_login()) return plugin::fill_error(err, gate.admit(*c, std::move(request)));
  // A login is checked like Basic authentication, and ignores the call's own credential.
  const Result<std::string> credential = login_credential(std::exchange(request.json, {}));
  if (!credential) return plugin::fill_error(err, request.audit.conclude(credential.status()));
  c->credential = plugin::to_slice(*credential);
  return plugin::fill_error(err, gate.admit(*c, std::move(request)));
}

kvs_status engine_metrics(void* ctx, const kvs_call* call, kvs_slice_sink text, void* sctx,
                          kvs_error* err) noexcept {
  const Result<kvs_call> c = optional_call_from_abi(call);
  if (!c) return plugin::fill_error(err, c.status());
  auto* frontend = static_cast<Engine::Frontend*>(ctx);
  Engine& engine = frontend->engine();
  if (call != nullptr && !engine.gate().options().open_metrics) {
    const Verdict verdict = engine.gate().await(*c, {.action = "metrics", .diagnostic = true});
    const AuditRecord audit = frontend->audit(*c, AuditAction::kMetrics);
    if (Status s = audit.conclude(audit_verdict(audit, verdict)); !s.ok())
      return plugin::fill_error(err, s);
  }
  std::string out = engine.parts().metrics_text();
  kvs_slice slice = plugin::to_slice(out);
  return text(sctx, &slice);
}

}  // namespace kvstore::node::runtime
