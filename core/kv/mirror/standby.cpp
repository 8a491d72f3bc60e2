#include "kv/mirror/standby.hpp"

#include "kv/commands/txn_tree.hpp"
#include "kv/mirror/base.hpp"
#include "kv/mirror/roles.hpp"
#include "kv/mirror/rules_copy.hpp"

namespace kvstore::kv {
namespace {

bool has_own_rules(const auth::Rules& rules, uint32_t feature_level) {
  const auto has_others = [](const auto& all) { return all.size() > all.count(auth::kRootName); };
  const bool has_more =
      has_others(rules.roles()) || !rules.service_keys().empty() || !rules.records().grants.empty();
  return has_others(rules.users()) || (has_more && feature_level >= kWholeStandbyLevel);
}

Status refuse_step(const Status& why, CommandResult* result) {
  result->set_status(why);
  return Status();
}

}  // namespace

Status Standby::load(View& view) {
  Result<MirrorState> stored = read_mirror_state(view);
  if (stored) state_ = std::make_shared<const MirrorState>(std::move(*stored));
  return stored.status();
}

Status Standby::check(const Command& command) const {
  if (state_->is_primary()) return Status();
  bool is_allowed = true;
  if (const auto* txn = std::get_if<Txn>(&command)) {
    for_each_op(*txn, [&](const Op& op) { is_allowed = is_allowed && !traits_of(op.kind).writes; });
    if (is_allowed && parts_.batch.feature_level() >= kFencedReadsLevel)
      return state_->check_readable();
  } else if (const auto* change = std::get_if<auth::Change>(&command)) {
    is_allowed = state_->peer.own_rules || is_local_rules_change(*parts_.rules, *change);
  } else if (std::holds_alternative<NamespaceChange>(command)) {
    is_allowed = state_->peer.own_rules;
  } else {
    static_assert(std::variant_size_v<Command> == 18, "may a standby run the new command?");
    is_allowed = !std::holds_alternative<LeaseGrant>(command) &&
                 !std::holds_alternative<LeaseEnd>(command) &&
                 !std::holds_alternative<LeaseCheckpoint>(command) &&
                 !std::holds_alternative<BumpRevision>(command);
  }
  return is_allowed ? Status() : state_->check_writable();
}

Status Standby::run(const MirrorCommand& command, MirrorEntry entry, CommandResult* result) {
  const Result<MirrorStep> decoded = decode_mirror_step(command.step, &entry.inputs);
  if (!decoded) return refuse_step(decoded.status(), result);
  const auto run_step = [&](const auto& step) {
    return step.version == state_->version ? take(step, entry, result)
                                           : refuse_step(mirror_changed(), result);
  };
  return std::visit(run_step, *decoded);
}

template <typename Step>
Status Standby::take(const Step& step, const MirrorEntry& entry, CommandResult* result) {
  MachineRecord& machine = parts_.batch.machine();
  const uint32_t level = parts_.batch.feature_level();
  const RoleContext store{
      .head = {machine.revision, parts_.events.bounds().end, parts_.requests.last_number()},
      .has_data = machine.revision > 1 || parts_.leases.count() != 0,
      .has_rules = parts_.namespaces.size() != 0 || has_own_rules(*parts_.rules, level),
      .unix_time_ms = entry.unix_time_ms,
      .log_time_ms = entry.log_time_ms,
      .inputs = entry.inputs,
      .catalog_version = parts_.catalog->version,
      .feature_level = level};
  MirrorState current = *state_;
  if (store.keeps_lineage()) {
    current.complete_lineages(entry.inputs.cluster_id);
  } else if (!std::is_same_v<Step, ReportStep>) {
    // Older members leave the record as it is.  The new version invalidates it.
    current.lineage = current.peer_lineage = Lineage();
  }
  Result<MirrorState> next = after_step(std::move(current), step, store);
  if (!next) return refuse_step(next.status(), result);
  if (store.keeps_lineage()) {
    parts_.batch.ops().push_back(
        {WriteOp::Kind::kPut, kTableSystem, std::string(kLineageKey), encode_lineages(*next)});
  }
  if (next->handover.revision > machine.revision) {
    machine.revision = next->handover.revision;
    machine.compact(machine.revision, /*watchable=*/false);
    // The source may have executed requests that never arrived here.
    parts_.requests.drop_up_to(machine.revision - 1, &parts_.batch.ops());
  }
  // The holders will renew their leases in the other cluster.
  if (!next->is_primary()) parts_.leases.drop_checkpoints(&parts_.batch.ops());
  write(std::move(*next));
  result->succeeded = true;
  return Status();
}

Status Standby::take(const InstallStep& step, const MirrorEntry& entry, CommandResult* result) {
  // An install removes all uploads, so its retry finds none.
  if (!state_->follows() || !parts_.uploads.check_complete(step.upload_id, step.upload_bytes).ok())
    return refuse_step(mirror_changed(), result);
  Status refusal;
  // A session names its user by a number, which a base may give to another user.
  const BaseTarget target{entry.term, entry.index,   entry.log_time_ms,
                          *state_,    *parts_.rules, entry.new_session_secret};
  before_replace_();
  if (Status s = install_base(&parts_.batch.store(), target, step, &refusal); !s.ok()) return s;
  result->set_status(refusal);
  result->succeeded = refusal.ok();
  return Status();
}

Status Standby::take(const ApplyStep& step, const MirrorEntry& entry, CommandResult* result) {
  if (state_->role != MirrorRole::kStandby || step.from != state_->position)
    return refuse_step(mirror_changed(), result);
  std::string bytes;
  if (step.upload_id != 0) {
    if (Status s = parts_.uploads.check_complete(step.upload_id, step.upload_bytes); !s.ok())
      return refuse_step(s, result);
    parts_.uploads.remove(step.upload_id, &parts_.batch.ops());
    if (step.upload_bytes > kApplyBytesMax)
      return refuse_step({Code::kInvalid, "the step is too large", Reason::kTxnTooLarge}, result);
    const Result<View*> view = parts_.batch.view();
    if (!view) return view.status();
    const auto append = [&bytes](Bytes part) {
      bytes += part;
      return Status();
    };
    if (Status s = read_upload(**view, step.upload_id, step.upload_bytes, append); !s.ok())
      return s;
  }
  bytes += step.records;
  const Result<std::vector<FeedRecord>> records = decode_feed(bytes);
  if (!records) return refuse_step(records.status(), result);
  MirrorState next = *state_;
  const Status status = FeedApplier(parts_, entry, &next).run(*records, result);
  parts_.batch.begin();
  write(std::move(next));
  return status;
}

void Standby::write(MirrorState state) {
  parts_.batch.ops().push_back(
      {WriteOp::Kind::kPut, kTableSystem, std::string(kMirrorKey), encode_mirror_state(state)});
  state_ = std::make_shared<const MirrorState>(std::move(state));
}

}  // namespace kvstore::kv
