#include "controller/keyspaces/keyspace_verbs.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

#include <kvstore/sdk/text/json.hpp>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "base/log.hpp"
#include "controller/keyspaces/keyspace_settings.hpp"
#include "kv/mirror/roles.hpp"
#include "node/auth/documents.hpp"
#include "node/json_bytes.hpp"
#include "node/requests/level_check.hpp"
#include "raft/detail/random.hpp"

namespace kvstore::node {
namespace {

constexpr uint64_t kAutomaticChangeMs = 2'000;

// Returns 0 below kIdentityLevel.
uint64_t cluster_rules_revision(const Context& ctx) {
  const AppliedReport& applied = ctx.applied();
  const bool has_identity = applied.rules != nullptr && applied.feature_level >= kv::kIdentityLevel;
  return has_identity ? applied.rules->revision() : 0;
}

const kv::MirrorState& role_of(const Context& ctx) {
  static const kv::MirrorState kPrimary;
  return ctx.applied().mirror != nullptr ? *ctx.applied().mirror : kPrimary;
}

// The mirror of a standby replaces neither a copy that has failed, nor a keyspace with own writes.
// One without a leader would also block a rejoin.
Status check_deletable(const Context& ctx, const Keyspace& keyspace, const Survey& survey) {
  const ReplicaInfo* leader = survey.leader_of(keyspace);
  if (leader == nullptr || (role_of(ctx).follows() && survey.progress_of(leader->id)->is_primary))
    return Status();
  return role_of(ctx).check_catalog_writable();
}

// Standbys keep their copies if these may be all that is left: when the client deletes a copy, a
// keyspace that has lost its quorum, or one that a promotion has left out.
Status remove_for_client(const Context& ctx, Placement* placement, const Keyspace& keyspace,
                         const Survey& survey) {
  const kv::MirrorState& role = role_of(ctx);
  const ReplicaInfo* leader = survey.leader_of(keyspace);
  const bool was_left_out =
      leader != nullptr && !survey.progress_of(leader->id)->is_primary &&
      (role.promotion == kv::Promotion::kFailover || role.promotion == kv::Promotion::kDetach);
  const bool keeps_copies = !role.check_catalog_writable().ok() || was_left_out ||
                            survey.has_lost_quorum(keyspace, ctx.membership());
  const std::string name = keyspace.name;  // it may belong to the placement
  return keeps_copies ? placement->remove(name) : placement->remove_with_copies(name);
}

// After a start from old disks, the numbers of groups repeat, but their cluster ids must not.
wire::ClusterId salted_cluster_id(const Context& ctx) {
  wire::ClusterId id = ctx.identity().cluster;
  raft::Random random(first_number(ctx.options().raft.seed, ctx.ports().clock));
  for (uint8_t& byte : id) byte ^= static_cast<uint8_t>(random.next());
  return id;
}

// A new or restored keyspace is as protected as `default`.
Status inherit_access(const Context& ctx, Keyspace* keyspace) {
  const kv::auth::RulesPtr& rules = ctx.applied().rules;
  keyspace->auth_mode = rules != nullptr ? rules->mode() : kv::auth::Mode::kOff;
  keyspace->root_password_hash.clear();
  keyspace->rules_revision = cluster_rules_revision(ctx);
  // During a rolling upgrade, there are no cluster users yet, and root's password is copied.
  if (keyspace->auth_mode == kv::auth::Mode::kOff || keyspace->rules_revision != 0) return Status();
  if (const kv::auth::User* root = rules->user(kv::auth::kRootName))
    keyspace->root_password_hash = root->password_hash;
  if (!keyspace->root_password_hash.empty() || ctx.options().has_client_certificates)
    return Status();
  return {Code::kConflict,
          "root could not log in to the keyspace, because a service key is valid in only "
          "one: give root a password first",
          Reason::kRootRequired};
}

std::string read_backup_node(Arguments* arguments) {
  const std::optional<std::string> node = arguments->text("restore_on");
  if (node == "") arguments->fail("'restore_on' must be the name of a node");
  return node.value_or("");
}

// Returns true if a new keyspace will never start, because its backup could not be restored.
bool has_failed(const Keyspace& keyspace, const Survey& survey) {
  return keyspace.is_restored && survey.lost().contains(keyspace.founders.members.front().id);
}

Status not_empty(const std::string& finding) {
  return {Code::kConflict, "the keyspace " + finding, Reason::kNotEmpty};
}

Status may_serve_on(const std::string& name, const std::vector<std::string>& nodes) {
  return {Code::kConflict,
          fmt::format("'{}' could go on accepting writes on {}, from which there is no response: "
                      "start or reconnect them, or if they are gone for good, run 'kvstore-client "
                      "member remove NAME --force'",
                      name, fmt::join(nodes, ", ")),
          Reason::kNoContact};
}

Status deletion_unconfirmed(const std::string& name, const std::vector<std::string>& nodes) {
  return {Code::kIndeterminate,
          fmt::format("'{}' is being deleted, but {} may not know that yet, and would lose the "
                      "writes that they accept: reconnect or stop them",
                      name, fmt::join(nodes, ", "))};
}

std::string moves_document(const Placement& placement) {
  auth::Document out{{"moves", auth::Document::array()}};
  for (const auto& [keyspace, from, to] : placement.moves())
    out["moves"].push_back({{"keyspace", keyspace}, {"from", from}, {"to", to}});
  if (!placement.problem().empty()) out["problem"] = placement.problem();
  return text_of(out);
}

void respond_with_moves(ControlPtr call, uint64_t /*version*/, const std::string& moves) {
  call->finish(Code::kOk, {}, moves);
}

}  // namespace

void KeyspaceVerbs::create(ControlPtr control) {
  Arguments arguments(control->json);
  const std::string name = arguments.required_text("name");
  const std::optional<uint64_t> replicas = arguments.number("replicas");
  const std::optional<std::vector<std::string>> nodes = arguments.texts("nodes");
  const std::string backup_node = read_backup_node(&arguments);
  const KeyspaceSettings settings(&arguments);
  if (replicas == 0U || (nodes && nodes->empty()))
    arguments.fail("a keyspace needs at least one replica");
  if (Status s = arguments.finish(); !s.ok()) return control->fail(s);
  // `saved` has the settings of the backup.  Those of the request override them.
  const auto start = [=, this](ControlPtr call, const std::string& saved) {
    auto edit = [=, this](Placement* placement) {
      if (Status s = role_of(ctx_).check_catalog_writable(); !s.ok()) return s;
      Keyspace keyspace;
      keyspace.name = name;
      Arguments defaults(saved);
      const uint64_t usual = nodes ? 0 : defaults.number("replicas").value_or(0);
      if (Status s = inherit_access(ctx_, &keyspace); !s.ok()) return s;
      if (Status s = KeyspaceSettings(&defaults).apply(&keyspace); !s.ok()) return s;
      if (Status s = settings.apply(&keyspace); !s.ok()) return s;
      return placement->create(std::move(keyspace), salted_cluster_id(ctx_),
                               replicas.value_or(usual), nodes.value_or(std::vector<std::string>()),
                               backup_node);
    };
    change(std::move(call), edit, await_members(name));
  };
  if (backup_node.empty()) return start(std::move(control), "{}");
  const auto restore = [=, this](ControlPtr call, const Survey& found) {
    const MemberInfo* node = ctx_.membership().find_name(backup_node);
    if (node == nullptr) return start(std::move(call), "{}");
    if (const BackupReport* backup = found.backup_on(node->id))
      return start(std::move(call), backup->settings);
    call->fail({Code::kBusy, backup_node + " has the backup, but does not respond: try again"});
  };
  survey(std::move(control), restore, kPatientSurveyMs, name);
}

void KeyspaceVerbs::update(ControlPtr control) {
  Arguments arguments(control->json);
  const std::string name = arguments.required_text("name");
  const std::optional<uint64_t> replicas = arguments.number("replicas");
  const KeyspaceSettings settings(&arguments);
  if (Status s = arguments.finish(); !s.ok()) return control->fail(s);
  const auto apply = [=, this](Placement* placement) {
    if (Status s = role_of(ctx_).check_catalog_writable(); !s.ok() && settings.has_any()) return s;
    const Result<Keyspace*> keyspace = placement->find(name);
    return keyspace ? settings.apply(*keyspace) : keyspace.status();
  };
  if (!replicas) return change(std::move(control), apply, respond_with_moves);
  plan_moves(std::move(control), Status(), [=](Placement* placement) {
    if (Status s = apply(placement); !s.ok()) return s;
    return placement->resize(name, *replicas);
  });
}

void KeyspaceVerbs::remove(ControlPtr control) {
  Arguments arguments(control->json);
  const std::string name = arguments.required_text("name");
  const bool if_empty = arguments.boolean("if_empty").value_or(false);
  if (Status s = arguments.finish(); !s.ok()) return control->fail(s);
  const uint64_t patient_until_ms = std::midpoint(ctx_.now_ms(), control->deadline_ms);
  try_deletion(std::move(control), {name, if_empty, patient_until_ms});
}

// A keyspace serves without `default`, so a majority that misses the deletion would acknowledge
// writes and lose them.  That is checked before the change, and again before the response.
void KeyspaceVerbs::try_deletion(ControlPtr control, const Deletion& deletion) {
  survey(std::move(control), [=, this](ControlPtr call, const Survey& found) {
    const std::string& name = deletion.name;
    const Keyspace* keyspace = catalog_->find(name);
    if (keyspace == nullptr) {
      Catalog copy = *catalog_;
      const Status own = role_of(ctx_).check_catalog_writable();
      return call->fail(own.ok() ? placement_of(&copy).remove(name) : own);
    }
    if (Status s = check_deletable(ctx_, *keyspace, found); !s.ok()) return call->fail(s);
    const auto silent = found.unaware_majority(*keyspace, ctx_.membership(), found, 0);
    if (!silent.empty()) {
      const Status refusal = may_serve_on(name, silent);
      if (ctx_.now_ms() >= deletion.patient_until_ms) return call->fail(refusal);
      deletions_.emplace(held_.hold(std::move(call), refusal), deletion);
      return;
    }
    const Changed deleted =
        await_members(name, [this, found, old = *keyspace](const Survey& later, uint64_t version) {
          const auto unaware = found.unaware_majority(old, ctx_.membership(), later, version);
          return unaware.empty() ? Status() : deletion_unconfirmed(old.name, unaware);
        });
    if (deletion.if_empty) return remove_if_empty(std::move(call), deletion, found, deleted);
    const auto edit = [=, this, old = *keyspace](Placement* placement) {
      const Status allowed = check_deletable(ctx_, old, found);
      return allowed.ok() ? remove_for_client(ctx_, placement, old, found) : allowed;
    };
    change(std::move(call), edit, deleted);
  });
}

// Takes one step of "Deleting an empty keyspace" in README.md.
void KeyspaceVerbs::remove_if_empty(ControlPtr control, const Deletion& deletion,
                                    const Survey& found, const Changed& deleted) {
  const auto keys = std::make_shared<std::optional<uint64_t>>();
  const auto edit = [=, this](Placement* placement) {
    const Result<Keyspace*> keyspace = placement->find(deletion.name);
    if (!keyspace) return keyspace.status();
    if (Status s = check_deletable(ctx_, **keyspace, found); !s.ok()) return s;
    if (!found.has_leader(**keyspace)) return not_empty("may have keys");
    (*keyspace)->keep_empty(true);
    *keys = found.keys_under_quota(**keyspace);
    if (*keys == 0U) return remove_for_client(ctx_, placement, **keyspace, found);
    if (*keys) (*keyspace)->keep_empty(false);
    return Status();
  };
  change(
      std::move(control), edit,
      [=, this](ControlPtr call, uint64_t version, const std::string& moves) {
        if (*keys == 0U) return deleted(std::move(call), version, moves);
        if (*keys)
          return call->fail(not_empty(fmt::format("has {} key{}", **keys, *keys == 1U ? "" : "s")));
        deletions_.emplace(
            held_.hold(std::move(call),
                       {Code::kTimeout, "the keyspace has not confirmed that it is empty"}),
            deletion);
      });
}

void KeyspaceVerbs::recover(ControlPtr control) {
  Arguments arguments(control->json);
  const RecoveryRequest request{
      arguments.required_text("name"), arguments.text("from").value_or(""),
      arguments.boolean("force").value_or(false), read_backup_node(&arguments)};
  if (!request.from.empty() && !request.backup_node.empty())
    arguments.fail("give either 'from' or 'restore_on'");
  const bool is_dry_run = arguments.boolean("dry_run").value_or(false);
  if (request.name == kDefaultKeyspace)
    arguments.fail("'default' has a leader, and needs no recovery");
  if (Status s = arguments.finish(); !s.ok()) return control->fail(s);
  const auto start = [=, this](ControlPtr call, const Survey& found) {
    start_recovery(std::move(call), request, is_dry_run, found);
  };
  survey(std::move(control), start, kPatientSurveyMs,
         request.backup_node.empty() ? "" : request.name);
}

void KeyspaceVerbs::start_recovery(ControlPtr control, const RecoveryRequest& request,
                                   bool is_dry_run, const Survey& found) {
  const auto response = std::make_shared<std::string>();
  const auto edit = [=, this](Placement* placement) {
    // A rejoin can save the last writes of a fenced cluster only from a keyspace that works.
    if (!role_of(ctx_).check_catalog_writable().ok() &&
        role_of(ctx_).role != kv::MirrorRole::kFenced) {
      return Status(Code::kConflict,
                    "this cluster is not the primary: delete the keyspace, so that the mirror "
                    "copies it again. If the primary is lost too, first run 'kvstore-client mirror "
                    "promote --without " +
                        request.name + "'");
    }
    const Keyspace* current = catalog_->find(request.name);
    const Keyspace* old = catalog_->predecessor(request.name);
    const bool restores = !request.backup_node.empty();
    const bool is_repeated = current != nullptr && found.is_restoring(*current) &&
                             restores == (old == nullptr || current->ignores_survivors);
    if (is_repeated) {
      const std::string& source = current->find(current->founders.members.front().id)->node_name;
      *response =
          describe_recovery(*current, current->wanted_among(0),
                            {restores ? std::vector<ReplicaInfo>() : old->replicas, source}, found);
      const std::string& wanted = restores ? request.backup_node : request.from;
      if (wanted.empty() || wanted == source) return Status();
      return Status(Code::kConflict, "the keyspace is already being recovered from " + source);
    }
    const auto survivors = choose_survivors(request, *catalog_, ctx_.membership(), found);
    if (!survivors) return survivors.status();
    Keyspace& keyspace = **placement->find(request.name);
    keyspace.ignores_survivors = restores && !survivors->replicas.empty();
    if (keyspace.ignores_survivors && ctx_.applied().feature_level < kv::kWantedReplicasLevel) {
      return Status(Code::kConflict,
                    "an older version would delete the survivors before the backup is restored: "
                    "finish the upgrade, or delete the keyspace and create it from the backup");
    }
    if (Status s = restores ? inherit_access(ctx_, &keyspace) : Status(); !s.ok()) return s;
    keyspace.rules_revision = cluster_rules_revision(ctx_);
    // A mirror must not take the new cluster id for another keyspace.
    if (keyspace.origin.empty() && ctx_.applied().feature_level >= kv::kWholeStandbyLevel)
      keyspace.origin = cluster_id_text(keyspace.cluster);
    const size_t replicas_before = keyspace.wanted_among(0);
    placement->set_findings(found.findings(*catalog_, ctx_.membership()));
    Status status = placement->recover(request.name, salted_cluster_id(ctx_), survivors->replicas,
                                       survivors->source);
    *response = describe_recovery(keyspace, replicas_before, *survivors, found);
    return status;
  };
  if (!is_dry_run) {
    return change(std::move(control), edit,
                  [response](ControlPtr call, uint64_t, const std::string&) {
                    call->finish(Code::kOk, {}, *response);
                  });
  }
  Catalog copy = *catalog_;
  Placement placement = placement_of(&copy);
  if (Status s = edit(&placement); !s.ok()) return control->fail(s);
  control->finish(Code::kOk, {}, *response);
}

// The two versions make it a step like those of kv/mirror/steps.hpp: a late retry changes nothing.
void KeyspaceVerbs::follow(ControlPtr control) {
  Arguments arguments(control->json);
  const std::optional<uint64_t> role_version = arguments.number("version");
  const std::optional<uint64_t> catalog_version = arguments.number("catalog_version");
  const std::string name = arguments.required_text("name");
  const std::optional<std::string> origin = arguments.text("origin");
  const KeyspaceSettings settings(&arguments);
  if (origin && !is_cluster_label(*origin)) arguments.fail("'origin' must be a cluster id");
  Status status = arguments.finish();
  if (status.ok()) status = LevelCheck(ctx_, peers_).check_level(kv::kWholeStandbyLevel);
  if (!status.ok()) return control->fail(status);
  const auto edit = [=, this](Placement* placement) {
    const kv::MirrorState& role = role_of(ctx_);
    if (role.is_primary() || role.version != role_version || catalog_->version != catalog_version)
      return kv::mirror_changed();
    if (!origin) return placement->remove_with_copies(name);
    if (const Result<Keyspace*> existing = placement->find(name)) {
      (*existing)->origin = *origin;
      return settings.apply(*existing);
    }
    Keyspace keyspace;
    keyspace.name = name;
    keyspace.origin = *origin;
    if (Status s = inherit_access(ctx_, &keyspace); !s.ok()) return s;
    if (Status s = settings.apply(&keyspace); !s.ok()) return s;
    return placement->create(std::move(keyspace), salted_cluster_id(ctx_), 0, {});
  };
  change(std::move(control), edit, [](ControlPtr call, uint64_t version, const std::string&) {
    call->finish(Code::kOk, {}, text_of(auth::Document{{"catalog_version", version}}));
  });
}

void KeyspaceVerbs::move(ControlPtr control) {
  Arguments arguments(control->json);
  const std::string name = arguments.required_text("name");
  const std::string from = arguments.required_text("from");
  const std::string to = arguments.text("to").value_or("");
  plan_moves(std::move(control), arguments.finish(),
             [=](Placement* placement) { return placement->move(name, from, to); });
}

void KeyspaceVerbs::replace(ControlPtr control) {
  Arguments arguments(control->json);
  const std::string from = arguments.required_text("old");
  const std::string to = arguments.required_text("new");
  // The replicas of a removed node may have been replaced already.
  const bool was_member = ctx_.membership().is_retired_name(from);
  plan_moves(std::move(control), arguments.finish(),
             [=](Placement* placement) { return placement->move_all(from, to, was_member); });
}

void KeyspaceVerbs::drain(ControlPtr control) {
  Arguments arguments(control->json);
  const std::string from = arguments.required_text("node_id");
  const bool undoes = arguments.boolean("undo").value_or(false);
  plan_moves(std::move(control), arguments.finish(), [=](Placement* placement) {
    return undoes ? placement->undrain(from) : placement->drain(from);
  });
}

void KeyspaceVerbs::rebalance(ControlPtr control) {
  const Status arguments = Arguments(control->json).finish();
  plan_moves(std::move(control), arguments, [](Placement* placement) {
    placement->rebalance();
    return Status();
  });
}

void KeyspaceVerbs::drop_removed(ControlPtr control) {
  // A false report would delete a replica that still votes.
  if (!control->from_node)
    return control->finish(Code::kUnsupported, "unknown verb '" + control->verb + "'");
  auto json = sdk::parse_json<nlohmann::json>(control->json);
  const nlohmann::json removed = json.is_object() ? json["replicas"] : nullptr;
  const auto drop = [removed](Placement* placement) {
    for (const nlohmann::json& id : removed) {
      if (!id.is_number_unsigned()) continue;
      placement->drop({id.get<uint64_t>()});
      placement->renew({id.get<uint64_t>()});
    }
    return Status();
  };
  change(std::move(control), drop, respond_with_moves);
}

void KeyspaceVerbs::list(ControlPtr control) {
  Arguments arguments(control->json);
  const uint64_t revision = control->from_node ? arguments.number("rules_revision").value_or(0) : 0;
  if (Status s = arguments.finish(); !s.ok()) return control->fail(s);
  const uint64_t until_ms = std::midpoint(ctx_.now_ms(), control->deadline_ms);
  try_listing(std::move(control), {revision, until_ms});
}

void KeyspaceVerbs::try_listing(ControlPtr control, const Listing& listing) {
  survey(std::move(control), [=, this](ControlPtr call, const Survey& found) {
    if (!found.all_follow(*catalog_, listing.rules_revision) && ctx_.now_ms() < listing.until_ms) {
      listings_.emplace(held_.hold(std::move(call)), listing);
      return;
    }
    call->finish(Code::kOk, {}, text_of(found.describe_all(ctx_, *catalog_)));
  });
}

void KeyspaceVerbs::get(ControlPtr control) {
  Arguments arguments(control->json);
  const std::string name = arguments.required_text("name");
  if (Status s = arguments.finish(); !s.ok()) return control->fail(s);
  survey(std::move(control), [this, name](ControlPtr call, const Survey& found) {
    if (name == kDefaultKeyspace)
      return call->finish(Code::kOk, {}, text_of(found.describe_default(ctx_)));
    const Keyspace* keyspace = catalog_->find(name);
    if (keyspace == nullptr) return call->fail(keyspace_not_found(name));
    call->finish(Code::kOk, {}, text_of(found.describe(*keyspace, *catalog_, ctx_)));
  });
}

void KeyspaceVerbs::survey(ControlPtr control,
                           std::function<void(ControlPtr, const Survey&)> respond,
                           uint64_t timeout_ms, const std::string& backup_of) {
  leader_.confirm(
      std::move(control), [=, this, respond = std::move(respond)](ControlPtr confirmed) {
        // A member that hangs must not use up the time of the call.
        const uint64_t deadline_ms = std::min(std::midpoint(ctx_.now_ms(), confirmed->deadline_ms),
                                              ctx_.now_ms() + timeout_ms);
        const uint64_t number = held_.hold(std::move(confirmed));
        const auto done = [=, this](const Survey& found) {
          if (ControlPtr call = held_.take(number)) respond(std::move(call), found);
        };
        take_survey(ctx_, local_, &forwarder_, deadline_ms, done, backup_of);
      });
}

void KeyspaceVerbs::plan_moves(ControlPtr control, const Status& arguments, const Edit& plan) {
  if (!arguments.ok()) return control->fail(arguments);
  survey(std::move(control), [this, plan](ControlPtr call, const Survey& found) {
    const Placement::Findings findings = found.findings(*catalog_, ctx_.membership());
    const auto edit = [=](Placement* placement) {
      placement->set_findings(findings);
      return plan(placement);
    };
    change(std::move(call), edit, respond_with_moves);
  });
}

void KeyspaceVerbs::change_automatically(std::function<void(Placement*)> edit) {
  // Usually nothing changes, which is not worth a round with the other members.
  Catalog copy = *catalog_;
  Placement trial = placement_of(&copy);
  edit(&trial);
  if (copy == *catalog_) return;
  if (!trial.moves().empty()) KVS_LOG(kInfo, "keyspace", "starting {}", moves_document(trial));
  ControlPtr call = own_request(Addressee::kCluster, "keyspace.move", {},
                                ctx_.now_ms() + kAutomaticChangeMs, [](ControlOutcome&&) {});
  call->may_forward = false;
  const auto apply = [run = std::move(edit)](Placement* placement) {
    run(placement);
    return Status();
  };
  change(std::move(call), apply, respond_with_moves);
}

// A refusal must not rest on an old catalog, so the leader first confirms that it is current.
void KeyspaceVerbs::change(ControlPtr control, Edit edit, Changed changed) {
  leader_.confirm(std::move(control),
                  [this, edit = std::move(edit), changed = std::move(changed)](ControlPtr call) {
                    propose(std::move(call), edit, changed);
                  });
}

void KeyspaceVerbs::propose(ControlPtr control, const Edit& edit, const Changed& changed) {
  Catalog catalog = *catalog_;
  Placement placement = placement_of(&catalog);
  if (Status s = edit(&placement); !s.ok()) return control->fail(s);
  const std::string moves = moves_document(placement);
  if (catalog == *catalog_) return changed(std::move(control), catalog.version, moves);
  const kv::auth::RulesPtr& rules = ctx_.applied().rules;
  const uint64_t stamp = kv::catalog_stamp(rules != nullptr ? rules->revision() : 0, role_of(ctx_),
                                           ctx_.applied().feature_level);
  const kv::CatalogChange command{catalog.version, stamp, catalog.encode()};
  if (command.content.size() > kv::kCatalogBytesMax)
    return control->fail({Code::kConflict, "the catalog is full: delete a keyspace"});
  // Once committed, a catalog that breaks an invariant would stop every node.
  KVS_ASSERT(Catalog::decode({catalog.version + 1, command.content}).ok());
  proposer_.propose_for(
      std::move(control), command,
      [this, edit, changed, version = catalog.version + 1, moves, token = catalog_.change_token()](
          ControlPtr call, const ProposalOutcome& outcome) {
        if (outcome.code == Code::kOk) return changed(std::move(call), version, moves);
        if (outcome.code == Code::kNotLeader) return forwarder_.redirect(std::move(call));
        // The catalog, the rules or the role have changed meanwhile.
        if (outcome.code == Code::kConflict) return change(std::move(call), edit, changed);
        call->fail(outcome.status());
      });
}

// The client's next request may go to any node.  The change is committed, so the wait ends early
// enough for the response to arrive, and with success unless `has_stopped` objects.
KeyspaceVerbs::Changed KeyspaceVerbs::await_members(const std::string& name,
                                                    StopCheck has_stopped) {
  return [=, this](ControlPtr call, uint64_t version, const std::string&) {
    const uint64_t until_ms = (ctx_.now_ms() + call->deadline_ms) / 2;
    check({held_.hold_proposed(std::move(call)), name, /*creates=*/!has_stopped, version, until_ms,
           has_stopped});
  };
}

void KeyspaceVerbs::tick() {
  for (const Wait& wait : std::exchange(waits_, {})) {
    if (held_.contains(wait.call)) check(wait);
  }
  for (const auto& [number, deletion] : std::exchange(deletions_, {})) {
    if (ControlPtr call = held_.take(number)) try_deletion(std::move(call), deletion);
  }
  for (const auto& [number, listing] : std::exchange(listings_, {})) {
    if (ControlPtr call = held_.take(number)) try_listing(std::move(call), listing);
  }
}

void KeyspaceVerbs::check(Wait wait) {
  const uint64_t until_ms = std::min(wait.until_ms, ctx_.now_ms() + kSurveyTimeoutMs);
  take_survey(ctx_, local_, &forwarder_, until_ms, [this, wait](const Survey& found) mutable {
    const Status stopped = wait.has_stopped ? wait.has_stopped(found, wait.version) : Status();
    if (stopped.ok()) wait.has_stopped = nullptr;
    const Keyspace* keyspace = wait.creates ? catalog_->find(wait.name) : nullptr;
    const bool is_done =
        stopped.ok() && found.all_know(wait.version) &&
        (keyspace == nullptr || found.is_serving(*keyspace) || has_failed(*keyspace, found));
    if (!is_done && ctx_.now_ms() < wait.until_ms && !ctx_.failed()) return waits_.push_back(wait);
    const ControlPtr call = held_.take(wait.call);
    if (!call) return;
    if (!stopped.ok()) return call->fail(stopped);
    call->finish(
        Code::kOk, {},
        text_of(keyspace != nullptr ? found.describe(*keyspace, *catalog_, ctx_)
                                    : auth::Document{{"name", wait.name}, {"deleted", true}}));
  });
}

Placement KeyspaceVerbs::placement_of(Catalog* catalog) const {
  std::vector<Host> hosts = hosts_of(ctx_);
  for (Host& host : hosts) {
    if (host.id == ctx_.identity().id) {
      host.zone = ctx_.identity().zone.name;
      continue;
    }
    host.connected = peers_.is_connected(host.id);
    if (const PeerInfo* peer = peers_.find(host.id)) host.zone = peer->handshake.zone.name;
  }
  return {catalog, std::move(hosts), ctx_.applied().feature_level};
}

}  // namespace kvstore::node
