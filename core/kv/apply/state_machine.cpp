#include "kv/apply/state_machine.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "kv/apply/access_check.hpp"
#include "kv/apply/batch.hpp"
#include "kv/apply/compactor.hpp"
#include "kv/apply/lease_revoker.hpp"
#include "kv/apply/leases.hpp"
#include "kv/apply/namespaces.hpp"
#include "kv/apply/requests.hpp"
#include "kv/apply/txn_executor.hpp"
#include "kv/apply/uploads.hpp"
#include "kv/auth/directory.hpp"
#include "kv/commands/command_codec.hpp"
#include "kv/mirror/standby.hpp"
#include "kv/read/reader.hpp"

namespace kvstore::kv {
namespace {

// Reads the machine record.  It may be missing only if there are no user keys.
Result<MachineRecord> load_machine(View& view) {
  Result<MachineRecord> record = MachineRecord();
  Status s =
      view.get(kTableSystem, kMachineKey, [&](Bytes bytes) { record = decode_machine(bytes); });
  if (s.ok()) return record;
  if (s.code() != Code::kNotFound) return s;
  bool empty = true;
  ScanOptions options;
  options.table = kTableUser;
  options.keys_only = true;
  s = view.scan(options, [&](Bytes, Bytes) { return empty = false; });
  if (!s.ok()) return s;
  if (!empty) return Status(Code::kCorrupt, "the store has keys but no record of its revision");
  return record;
}

void bump_revision(uint64_t revision, MachineRecord* machine, CommandResult* result) {
  if (revision > kBumpRevisionMax) {
    result->set_status(invalid(
        fmt::format("revision {} is too high: the maximum is {}", revision, kBumpRevisionMax)));
    return;
  }
  if (revision < machine->revision) {
    result->set_status(invalid(
        fmt::format("revision {} already exists: the newest is {}", revision, machine->revision)));
    return;
  }
  machine->revision = revision;
  // A watch that resumes at this revision has seen the previous one of another cluster.
  machine->compact(revision, /*watchable=*/false);
  result->succeeded = true;
}

Origin origin_of(const DecodedCommand& decoded) {
  const auto* end = std::get_if<LeaseEnd>(&decoded.command);
  return {decoded.unix_time_ms, decoded.caller.user, end != nullptr && end->is_expiry()};
}

// Root has no share, and neither has anyone while auth is not on.
Leases::Holder holder_of(const auth::Rules& rules, const auth::Caller& caller) {
  const auth::UserPtr user = rules.mode() == auth::Mode::kOn ? rules.user_of(caller) : nullptr;
  if (user == nullptr || rules.is_root(*user)) return {};
  return {user->number, rules.is_writer(*user)};
}

// Returns the prefix of the system records whose changes by this command are an event, or "".
Bytes event_prefix_of(const Command& command) {
  if (std::holds_alternative<LeaseGrant>(command) || std::holds_alternative<LeaseEnd>(command))
    return kLeasePrefix;
  if (std::holds_alternative<auth::Change>(command) ||
      std::holds_alternative<auth::DirectoryChange>(command))
    return auth::kPrefix;
  return std::holds_alternative<NamespaceChange>(command) ? kNamespacePrefix : Bytes();
}

bool is_mirror_entry(const LogEntry& entry) {
  return entry.kind == LogEntry::Kind::kCommand && is_mirror_command(entry.data);
}

}  // namespace

struct StateMachine::Impl {
  Impl(StateMachine* machine, Store* opened, uint32_t level_max, const Limits& limits)
      : owner(*machine),
        feature_level_max(level_max),
        checks_access(limits.enforces_policies),
        store(opened),
        batch(opened, limits.batch),
        uploads(limits.open_uploads_max),
        leases(limits.leases_max),
        namespaces(&batch, limits),
        txns(&batch, &uploads, &leases, &namespaces, limits),
        compactor(&batch, &uploads),
        lease_revoker(&batch, &leases, &txns, limits),
        requests(opened, limits.requests),
        access(&batch, &uploads, &leases, limits),
        standby({batch, uploads, leases, namespaces, requests, events, rules, catalog,
                 std::bind_front(&Impl::change_rules, this)},
                std::bind_front(&StateMachine::begin_replace, machine)) {}

  Status load();
  Status apply(std::span<const LogEntry> entries, std::vector<CommandResult>* results);

  Status check_order(std::span<const LogEntry> entries) const;
  Status decode(std::span<const LogEntry> entries);
  Status plan();
  Status look_up_parts();
  Status run_txn(const Txn& txn, const Requests::Sender& sender, size_t first_slot,
                 CommandResult* result);
  Status change_rules(const auth::Change& change);
  Status change_directory(const auth::DirectoryChange& change);
  void write_records(Bytes prefix, const std::vector<auth::Record>& puts,
                     const std::vector<std::string>& deletes);
  void adopt_rules(auth::RulesPtr next);
  Status change_catalog(CatalogChange* change);
  void change_alarm(const AlarmChange& change, CommandResult* result);
  void set_rules(auth::RulesPtr next);
  Status check_supported(const char* what, uint32_t level) const;
  Status compact(const Compact& command, CommandResult* result);
  Status run_mirror(const MirrorCommand& command, const MirrorEntry& entry, CommandResult* result);
  Status execute(size_t i, const LogEntry& entry, uint64_t now_ms, const Requests::Sender& sender,
                 CommandResult* result);
  Status apply_command(size_t i, const LogEntry& entry, CommandResult* result);
  Status apply_all(std::span<const LogEntry> entries, std::vector<CommandResult>* results);

  // A decoded log entry.
  struct Planned {
    DecodedCommand decoded;
    size_t first_slot = 0;  // of a transaction, in `slots`
    bool is_command = false;
  };

  StateMachine& owner;
  const uint32_t feature_level_max;
  const bool checks_access;
  Store* store;
  Batch batch;
  Uploads uploads;
  Leases leases;
  Namespaces namespaces;
  TxnExecutor txns;
  Compactor compactor;
  LeaseRevoker lease_revoker;
  Requests requests;
  AccessCheck access;
  auth::RulesPtr rules;  // at the current entry
  CatalogRecordPtr catalog;
  Alarms alarms;
  EventLog events;
  Standby standby;
  std::vector<Planned> planned;
  std::vector<uint32_t> slots;
  std::vector<uint64_t> lookups;
  Status apply_status;  // error of an earlier apply(); memory may disagree with the store
};

Status StateMachine::Impl::load() {
  auto view = store->open_view();
  if (!view) return view.status();
  auto applied = (*view)->applied();
  if (!applied) return applied.status();
  auto level = read_feature_level(**view);
  if (!level) return level.status();
  if (Status s = check_supported("the data", *level); !s.ok()) return s;
  auto machine = load_machine(**view);
  if (!machine) return machine.status();
  if (Status s = uploads.load(**view); !s.ok()) return s;
  if (Status s = leases.load(**view); !s.ok()) return s;
  if (Status s = namespaces.load(**view); !s.ok()) return s;
  if (Status s = requests.load(**view); !s.ok()) return s;
  if (Status s = events.load(**view); !s.ok()) return s;
  if (Status s = standby.load(**view); !s.ok()) return s;
  Result<auth::RulesPtr> loaded = auth::Rules::load(view->get());
  if (!loaded) return loaded.status();
  set_rules(std::move(*loaded));
  Result<CatalogRecordPtr> stored_catalog = read_catalog_record(**view);
  if (!stored_catalog) return stored_catalog.status();
  catalog = std::move(*stored_catalog);
  Result<Alarms> stored_alarms = read_system(**view, kAlarmsKey, decode_alarms);
  if (!stored_alarms) return stored_alarms.status();
  alarms = std::move(*stored_alarms);
  batch.load(*applied, *machine, *level);
  apply_status = Status();
  return Status();
}

Status StateMachine::Impl::check_order(std::span<const LogEntry> entries) const {
  uint64_t index = batch.completed_index();
  for (const LogEntry& entry : entries) {
    if (entry.index != index + 1)
      return Status(Code::kInternal,
                    fmt::format("apply: entry {} follows entry {}", entry.index, index));
    index = entry.index;
  }
  return Status();
}

Status StateMachine::Impl::decode(std::span<const LogEntry> entries) {
  planned.resize(entries.size());
  for (size_t i = 0; i < entries.size(); i++) {
    planned[i].is_command = entries[i].kind == LogEntry::Kind::kCommand;
    if (!planned[i].is_command) continue;
    auto decoded = decode_command(entries[i].data);
    if (!decoded) {
      Status s = decoded.status();
      return Status(s.code(), fmt::format("entry {}: {}", entries[i].index, s.message()));
    }
    planned[i].decoded = std::move(decoded).value();
    const auto* raise = std::get_if<RaiseLevel>(&planned[i].decoded.command);
    if (raise == nullptr) continue;
    if (Status s = check_supported("the cluster", raise->level); !s.ok()) return s;
  }
  return Status();
}

// Reads everything that the batch's single keys and first parts need, one store call per table.
Status StateMachine::Impl::plan() {
  batch.begin();
  uploads.begin_batch();
  lease_revoker.begin_batch();
  requests.begin_batch();
  slots.clear();
  lookups.clear();
  for (Planned& p : planned) {
    if (!p.is_command) continue;
    if (auto* txn = std::get_if<Txn>(&p.decoded.command)) {
      p.first_slot = slots.size();
      TxnExecutor::plan(*txn, &batch, &slots);
      // A standby only reads, and stores no results of its own.
      if (!standby.state()->is_primary()) txn->request.reset();
      if (txn->request) requests.name(*txn->request, p.decoded.caller.user);
    } else if (auto* part = std::get_if<UploadPart>(&p.decoded.command)) {
      if (uploads.needs_lookup(*part)) lookups.push_back(part->upload_id);
    }
  }
  if (Status s = batch.fetch(); !s.ok()) return s;
  if (Status s = requests.fetch(); !s.ok()) return s;
  return look_up_parts();
}

Status StateMachine::Impl::look_up_parts() {
  if (lookups.empty()) return Status();
  std::vector<std::string> keys;
  for (uint64_t id : lookups) keys.push_back(part_key(id, 0));
  std::vector<Bytes> views(keys.begin(), keys.end());
  return store->get_many(kTableParts, views, [this](size_t i, bool found, Bytes) {
    uploads.set_in_use(lookups[i], found);
  });
}

Status StateMachine::Impl::run_txn(const Txn& txn, const Requests::Sender& sender,
                                   size_t first_slot, CommandResult* result) {
  if (txn.request) {
    auto is_duplicate = requests.deduplicate(txn, sender, result);
    if (!is_duplicate) return is_duplicate.status();
    if (*is_duplicate) {
      // Ensure that new requests can obtain a revision above that of every dropped result.
      uint64_t& revision = batch.machine().revision;
      if (result->code == Code::kCompacted)
        revision = std::max(revision, requests.dropped_revision(sender.user) + 1);
      txns.drop_uploads(txn);
      return Status();
    }
  }
  // This follows the deduplication, because a retry must still learn that it has taken effect.
  if (const Status refusal = check_alarms(alarms, txn); !refusal.ok()) {
    result->set_status(refusal);
    txns.drop_uploads(txn);
    return Status();
  }
  return txns.run(txn, slots.data() + first_slot, result);
}

// Returns the outcome of the command.
Status StateMachine::Impl::change_rules(const auth::Change& change) {
  Result<auth::RulesPtr> next = rules->with(change);
  if (!next) return next.status();
  write_records("", change.puts, change.deletes);
  adopt_rules(std::move(*next));
  return Status();
}

// Returns the outcome of the command.
Status StateMachine::Impl::change_directory(const auth::DirectoryChange& change) {
  Result<auth::RulesPtr> next = rules->with_directory(change);
  if (!next) return next.status();
  write_records(auth::kDirectoryPrefix, change.puts, change.deletes);
  write_records("", {auth::encode(change.state)}, {});
  if (change.rules) write_records("", change.rules->puts, change.rules->deletes);
  adopt_rules(std::move(*next));
  return Status();
}

void StateMachine::Impl::write_records(Bytes prefix, const std::vector<auth::Record>& puts,
                                       const std::vector<std::string>& deletes) {
  for (const auto& [key, value] : puts)
    batch.ops().push_back({WriteOp::Kind::kPut, kTableSystem, std::string(prefix) + key, value});
  for (const std::string& key : deletes)
    batch.ops().push_back({WriteOp::Kind::kDelete, kTableSystem, std::string(prefix) + key, {}});
}

void StateMachine::Impl::adopt_rules(auth::RulesPtr next) {
  // Results are stored by user, so a retry under the same name would not find that of its request.
  if (standby.state()->is_primary() && auth::changes_meaning_of_names(*rules, *next))
    requests.drop_up_to(batch.machine().revision, &batch.ops());
  set_rules(std::move(next));
}

// Returns the outcome of the command.
Status StateMachine::Impl::change_catalog(CatalogChange* change) {
  if (change->base_version != catalog->version ||
      change->stamp != catalog_stamp(rules->revision(), *standby.state(), batch.feature_level()))
    return {Code::kConflict, "the keyspaces, the access rules or the role have changed"};
  if (change->content.size() > kCatalogBytesMax) return invalid("the catalog is too large");
  catalog = std::make_shared<CatalogRecord>(
      CatalogRecord{catalog->version + 1, std::move(change->content)});
  batch.ops().push_back({WriteOp::Kind::kPut, kTableSystem, std::string(kCatalogKey),
                         encode_catalog_record(*catalog)});
  return Status();
}

void StateMachine::Impl::change_alarm(const AlarmChange& change, CommandResult* result) {
  const Alarm& alarm = change.alarm;
  if (alarms.contains(alarm) == change.is_active) return;
  if (!change.is_active) {
    alarms.erase(alarm);
  } else if (std::cmp_less(std::ranges::count(alarms, alarm.kind, &Alarm::kind),
                           kAlarmsOfKindMax)) {
    alarms.insert(alarm);
  } else {
    return result->set_status(
        {Code::kConflict,
         fmt::format("{} members already have this alarm: clear it first", kAlarmsOfKindMax)});
  }
  result->succeeded = true;
  batch.ops().push_back(
      {WriteOp::Kind::kPut, kTableSystem, std::string(kAlarmsKey), encode_alarms(alarms)});
}

// Publishes at once, because other threads can see each write before the batch ends.
void StateMachine::Impl::set_rules(auth::RulesPtr next) {
  rules = std::move(next);
  owner.rules_.store(rules);
  owner.rules_stamp_.store(rules->stamp());
}

Status StateMachine::Impl::check_supported(const char* what, uint32_t level) const {
  if (level <= feature_level_max) return Status();
  return Status(Code::kIncompatible,
                fmt::format("{} has feature level {}, but this version of kvstore supports at most "
                            "{}: install a newer version",
                            what, level, feature_level_max));
}

Status StateMachine::Impl::compact(const Compact& command, CommandResult* result) {
  if (Status s = compactor.run(command, result); !s.ok() || result->code != Code::kOk) return s;
  const Result<View*> view = batch.view();
  if (!view) return view.status();
  return events.compact(**view, batch.machine().oldest_watchable(), &batch.ops());
}

Status StateMachine::Impl::run_mirror(const MirrorCommand& command, const MirrorEntry& entry,
                                      CommandResult* result) {
  if (Status s = standby.run(command, entry, result); !s.ok() || !owner.replacing_) return s;
  if (Status s = load(); !s.ok()) return s;
  owner.replacing_.store(false);
  return Status();
}

Status StateMachine::Impl::execute(size_t i, const LogEntry& entry, uint64_t now_ms,
                                   const Requests::Sender& sender, CommandResult* result) {
  Planned& p = planned[i];
  MachineRecord& machine = batch.machine();
  Command& command = p.decoded.command;
  txns.set_origin(batch.feature_level() >= kOriginLevel ? origin_of(p.decoded) : Origin());
  leases.set_holder(batch.feature_level() >= kSharesLevel ? holder_of(*rules, p.decoded.caller)
                                                          : Leases::Holder());
  if (auto* txn = std::get_if<Txn>(&command)) {
    if (Status s = run_txn(*txn, sender, p.first_slot, result); !s.ok()) return s;
  } else if (auto* part = std::get_if<UploadPart>(&command)) {
    result->set_status(uploads.add_part(part, sender.user, now_ms, &batch.ops()));
  } else if (auto* abort = std::get_if<UploadAbort>(&command)) {
    uploads.remove(abort->upload_id, &batch.ops());
  } else if (auto* sweep = std::get_if<SweepUploads>(&command)) {
    uploads.sweep(sweep->idle_before_ms, &batch.ops());
  } else if (auto* compaction = std::get_if<Compact>(&command)) {
    if (Status s = compact(*compaction, result); !s.ok()) return s;
    if (!result->ops.empty()) batch.activity().compacted_changes += result->ops[0].count;
  } else if (auto* grant = std::get_if<LeaseGrant>(&command)) {
    const Status allowed = check_growth(alarms);
    result->set_status(allowed.ok() ? leases.grant(*grant, entry.index, sender.user, &batch.ops())
                                    : allowed);
    if (result->code == Code::kOk) ++batch.activity().leases_granted;
  } else if (auto* alarm = std::get_if<AlarmChange>(&command)) {
    change_alarm(*alarm, result);
  } else if (auto* end = std::get_if<LeaseEnd>(&command)) {
    if (Status s = lease_revoker.run(*end, result); !s.ok()) return s;
  } else if (auto* checkpoint = std::get_if<LeaseCheckpoint>(&command)) {
    result->set_status(leases.record(*checkpoint, entry.term, &batch.ops()));
  } else if (auto* raise = std::get_if<RaiseLevel>(&command)) {
    if (raise->level > batch.feature_level()) batch.raise_feature_level(raise->level);
    if (raise->level >= kEtcdLevel && machine.revision == 0) machine.revision = 1;
  } else if (auto* bump = std::get_if<BumpRevision>(&command)) {
    bump_revision(bump->revision, &machine, result);
  } else if (auto* change = std::get_if<auth::Change>(&command)) {
    result->set_status(change_rules(*change));
  } else if (auto* directory = std::get_if<auth::DirectoryChange>(&command)) {
    result->set_status(change_directory(*directory));
  } else if (auto* quota = std::get_if<NamespaceChange>(&command)) {
    if (Status s = namespaces.run(*quota, result); !s.ok()) return s;
  } else if (auto* keyspaces = std::get_if<CatalogChange>(&command)) {
    result->set_status(change_catalog(keyspaces));
  } else if (auto* store_quota = std::get_if<StoreQuota>(&command)) {
    if (Status s = namespaces.run(*store_quota); !s.ok()) return s;
  } else if (auto* step = std::get_if<MirrorCommand>(&command)) {
    return run_mirror(
        *step, {entry.term, entry.index, now_ms, p.decoded.unix_time_ms, step->session_secret},
        result);
  } else {
    static_assert(std::variant_size_v<Command> == 18);  // Checkpoint: nothing to do
  }
  if (const Bytes prefix = event_prefix_of(command);
      !prefix.empty() && batch.feature_level() >= kMirrorLevel)
    events.record(prefix, batch.entry_begin(), machine.revision, p.decoded.unix_time_ms,
                  &batch.ops());
  return Status();
}

Status StateMachine::Impl::apply_command(size_t i, const LogEntry& entry, CommandResult* result) {
  const DecodedCommand& decoded = planned[i].decoded;
  const uint64_t now_ms = std::max(batch.machine().newest_time_ms, decoded.leader_time_ms);
  const Requests::Sender sender{decoded.caller.user, rules->mode() == auth::Mode::kOn};
  // Check first: neither a stored result nor another error may disclose anything.
  Status refusal;
  if (sender.auth_on && checks_access) {
    if (Status s = access.run(*rules, decoded, &refusal); !s.ok()) return s;
  }
  if (refusal.ok()) refusal = standby.check(decoded.command);
  const auto* txn = std::get_if<Txn>(&decoded.command);
  if (!refusal.ok()) {
    result->set_status(refusal);
    if (txn != nullptr && refusal.reason() == Reason::kStandby) txns.drop_uploads(*txn);
  } else if (Status s = execute(i, entry, now_ms, sender, result); !s.ok()) {
    return s;
  }
  batch.machine().newest_time_ms = now_ms;
  // A base is already stored with the mark of this entry, so nothing may follow it.
  if (std::holds_alternative<MirrorCommand>(decoded.command)) return Status();
  // Do this last, because the command may have flushed the batch.
  const bool keep =
      txn != nullptr && txn->request && result->code == Code::kOk && !result->replayed;
  requests.remove_old(now_ms, keep ? 1 : 0, batch.feature_level(), &batch.ops());
  if (keep) requests.keep(*txn, sender, *result, now_ms, &batch.ops());
  return Status();
}

Status StateMachine::Impl::apply_all(std::span<const LogEntry> entries,
                                     std::vector<CommandResult>* results) {
  if (Status s = check_order(entries); !s.ok()) return s;
  if (Status s = decode(entries); !s.ok()) return s;
  if (Status s = plan(); !s.ok()) return s;
  for (size_t i = 0; i < entries.size(); i++) {
    CommandResult& result = results->emplace_back();
    if (planned[i].is_command) {
      if (Status s = apply_command(i, entries[i], &result); !s.ok()) return s;
    } else if (entries[i].kind == LogEntry::Kind::kConfiguration) {
      batch.set_configuration(entries[i].data);
    }
    if (!result.replayed) result.revision = batch.machine().revision;
    batch.complete(entries[i].term, entries[i].index);
    if (!batch.is_full()) continue;
    if (Status s = batch.flush(); !s.ok()) return s;
  }
  return batch.finish();
}

Status StateMachine::Impl::apply(std::span<const LogEntry> entries,
                                 std::vector<CommandResult>* results) {
  results->clear();
  if (!apply_status.ok()) return apply_status;
  if (entries.empty()) return Status();
  results->reserve(entries.size());
  // A mirror's step is a batch of its own, because it can change whatever plan() has read.
  while (!entries.empty() && apply_status.ok()) {
    const auto end = std::max(std::ranges::find_if(entries, is_mirror_entry), entries.begin() + 1);
    apply_status = apply_all({entries.begin(), end}, results);
    entries = {end, entries.end()};
    batch.begin();
    planned.clear();
  }
  return apply_status;
}

StateMachine::StateMachine(Store* store, uint32_t feature_level_max, const Limits& limits)
    : impl_(std::make_unique<Impl>(this, store, feature_level_max, limits)) {}

StateMachine::~StateMachine() = default;

Result<std::unique_ptr<StateMachine>> StateMachine::open(Store* store, uint32_t feature_level_max,
                                                         const Limits& limits) {
  std::unique_ptr<StateMachine> machine(new StateMachine(store, feature_level_max, limits));
  if (Status s = machine->reload(); !s.ok()) return s;
  return machine;
}

void StateMachine::begin_replace() {
  replacing_.store(true);
  if (KeyObserver* observer = impl_->batch.key_observer()) observer->reset(UINT64_MAX);
}

void StateMachine::observe_keys(KeyObserver* observer) {
  impl_->batch.key_observer() = observer;
  observer->reset(revision());
}

Status StateMachine::reload() {
  if (Status s = impl_->load(); !s.ok()) return impl_->apply_status = s;
  publish();
  replacing_.store(false);
  return Status();
}

Status StateMachine::apply(std::span<const LogEntry> entries, std::vector<CommandResult>* results) {
  if (Status s = impl_->apply(entries, results); !s.ok()) return s;
  publish();
  return Status();
}

const CatalogRecordPtr& StateMachine::catalog() const {
  return impl_->catalog;
}

uint64_t StateMachine::base_bytes() const {
  return mirror()->follows() ? impl_->uploads.largest_bytes() : 0;
}

const MirrorStatePtr& StateMachine::mirror() const {
  return impl_->standby.state();
}

LeaseChanges StateMachine::take_lease_changes() {
  return impl_->leases.take_changes();
}

Status StateMachine::refresh_rules(View* view, auth::RulesPtr* known) const {
  const bool replacing = replacing_.load();
  if (*known == nullptr || (*known)->stamp() < rules_stamp()) *known = rules();
  if (!replacing) return Status();
  // Loading all rules is slow, so look at their stamp first.
  const Result<auth::Settings> settings =
      read_system(*view, auth::kSettingsKey, auth::decode_settings);
  if (!settings) return settings.status();
  const Result<auth::DirectoryState> directory =
      read_system(*view, auth::kDirectoryStateKey, auth::decode_directory_state);
  if (!directory || settings->revision + directory->changes <= (*known)->stamp())
    return directory.status();
  Result<auth::RulesPtr> stored = auth::Rules::load(view);
  if (stored) *known = *stored;
  return stored.status();
}

void StateMachine::publish() {
  const MachineRecord& machine = impl_->batch.machine();
  progress_.newest_time_ms = machine.newest_time_ms;
  progress_.compacted_revision = machine.compacted_revision;
  progress_.compacted_watchable = machine.compacted_watchable;
  progress_.oldest_change = machine.oldest_change;
  progress_.history_bytes = machine.history_bytes;
  progress_.open_uploads = impl_->uploads.count();
  progress_.oldest_upload_ms = impl_->uploads.oldest_ms();
  progress_.request_records = impl_->requests.count();
  const StoreUsage& usage = impl_->namespaces.store_usage();
  progress_.quota_version = usage.version;
  progress_.stored_keys = usage.space.keys;
  progress_.stored_bytes = usage.space.bytes;
  progress_.feature_level = impl_->batch.feature_level();
  progress_.revision = machine.revision;
  progress_.activity = impl_->batch.activity();
  progress_.alarms = impl_->alarms;
  has_catalog_.store(impl_->catalog->version != 0);
  if (mirror()->version != 0) {
    role_.store(mirror());
    has_role_.store(true);
  }
  compacted_revision_.store(progress_.compacted_revision, std::memory_order_release);
  oldest_watchable_.store(machine.oldest_watchable(), std::memory_order_release);
  feature_level_.store(progress_.feature_level, std::memory_order_release);
  revision_.store(progress_.revision, std::memory_order_release);
  applied_index_.store(impl_->batch.completed_index(), std::memory_order_release);
}

}  // namespace kvstore::kv
