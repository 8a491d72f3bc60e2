// Fuzz targets for the contents of log entries and the store: commands, results and records.
#include <memory>

#include "../support/memory_store.hpp"
#include "../support/mirroring.hpp"
#include "../support/sample_rules.hpp"
#include "base/codec.hpp"
#include "kv/apply/state_machine.hpp"
#include "kv/commands/command_codec.hpp"
#include "kv/commands/validate.hpp"
#include "kv/records/history.hpp"
#include "kv/records/lease_records.hpp"
#include "kv/records/record.hpp"
#include "kv/records/system_records.hpp"
#include "kv/records/version_links.hpp"
#include "target.hpp"
#include "wire/frame.hpp"

namespace kvstore::fuzz {
namespace {

// ---- commands and results

void run_command(Bytes input) {
  const auto decoded = kv::decode_command(input);
  if (!decoded) return assert_says_why(decoded.status());
  std::string again = kv::encode_command(decoded->command, decoded->caller);
  kv::stamp_time(&again, decoded->leader_time_ms);
  kv::stamp_unix_time(&again, decoded->unix_time_ms);
  KVS_ASSERT(again == input);
  if (const auto* txn = std::get_if<kv::Txn>(&decoded->command)) {
    if (Status s = kv::validate_txn(*txn); !s.ok()) assert_says_why(s);
  }
}

kv::Txn sample_txn() {
  kv::Txn txn;
  txn.compares.push_back({kv::Compare::Target::kModRevision,
                          kv::Compare::Op::kEq,
                          {kv::Range::Kind::kKey, "a", ""},
                          "",
                          3});
  txn.compares.push_back({kv::Compare::Target::kValue,
                          kv::Compare::Op::kNe,
                          {kv::Range::Kind::kPrefix, "p/", ""},
                          "v",
                          0});
  kv::Op put;
  put.range.key = "a";
  put.value = "new value";
  put.flags = kv::kOpPrev;
  kv::Op erase;
  erase.kind = kv::Op::Kind::kDelete;
  erase.range = {kv::Range::Kind::kUntil, "b", "d"};
  kv::Op get;
  get.kind = kv::Op::Kind::kGet;
  get.range.kind = kv::Range::Kind::kAll;
  get.flags = kv::kOpReverse;
  get.limit = 2;
  txn.then_ops = {put, erase};
  txn.else_ops = {get};
  return txn;
}

kv::Txn put_of(const std::string& key, const std::string& value) {
  kv::Txn txn;
  txn.then_ops.resize(1);
  txn.then_ops[0].range.key = key;
  txn.then_ops[0].value = value;
  return txn;
}

kv::Txn put_of_upload(const std::string& key, uint64_t upload, uint64_t bytes) {
  kv::Txn txn = put_of(key, "");
  txn.then_ops[0].upload_id = upload;
  txn.then_ops[0].upload_bytes = bytes;
  return txn;
}

kv::Txn put_under(uint64_t lease, uint64_t ttl_ms) {
  kv::Txn txn = put_of(lease != 0 ? "leased" : "short-lived", "v");
  txn.then_ops[0].lease = lease;
  txn.then_ops[0].ttl_ms = ttl_ms;
  return txn;
}

kv::Txn nested_txn() {
  kv::Txn txn = put_of("big", "");
  txn.then_ops[0].flags = kv::kOpKeepValue | kv::kOpKeepLease;
  kv::Op& op = txn.then_ops.emplace_back();
  op.kind = kv::Op::Kind::kTxn;
  kv::Txn& inner = op.nested.emplace_back(sample_txn());
  inner.compares[1].absent_as_zero = true;
  inner.else_ops[0].flags |= kv::kOpTotal;
  txn.request = kv::RequestId{"me", "nested", {3, 4}};
  return txn;
}

kv::Txn identified_put(const std::string& value) {
  kv::Txn txn = put_of("once", value);
  txn.request = kv::RequestId{"me", "id", {1, 2}};
  return txn;
}

kv::Txn identified_put_since(uint64_t revision) {
  kv::Txn txn = identified_put("z");
  txn.request->id = "since";
  txn.request->revision = revision;
  return txn;
}

std::vector<kv::Command> sample_commands() {
  return {put_of("a", "1"),
          identified_put("x"),
          identified_put_since(1),
          put_of("c", "2"),
          sample_txn(),
          kv::UploadPart{77, 0, "part"},
          put_of_upload("big", 77, 4),
          kv::UploadPart{78, 0, "unused"},
          kv::UploadAbort{78},
          kv::SweepUploads{100},
          kv::LeaseGrant{7, 5000},
          put_under(7, 0),
          put_under(0, 250),
          kv::LeaseEnd{{{7, 0}, {kv::private_lease_id(6, 0), 6}}},
          kv::Checkpoint{},
          kv::Checkpoint{100, 1, "k"},
          kv::RaiseLevel{wire::kVersionMax},
          nested_txn(),
          kv::Compact{2, 100}};
}

void seed_command(Seeds* out) {
  uint64_t time = 1000;
  for (const kv::Command& command : sample_commands()) {
    out->push_back(kv::encode_command(command));
    kv::stamp_time(&out->back(), time++);
  }
  for (const kv::Command& command : sample_commands())
    kv::stamp_unix_time(&out->emplace_back(kv::encode_command(command)), time++);
  out->push_back(kv::encode_command(test::sample_rules(kv::auth::Mode::kOn)));
  for (const uint64_t user : {test::kRootUser, test::kAlice}) {
    for (const kv::Command& command : sample_commands())
      out->push_back(kv::encode_command(command, {user, 1, 0, user - 1}));
  }
  kv::auth::Change off = test::rules_change(1, kv::auth::Mode::kOff);
  off.deletes = {"auth/user/bob"};
  out->push_back(kv::encode_command(off, {test::kAlice, 0, test::kAliceKey, 1}));
}

void run_result(Bytes input) {
  const auto decoded = kv::decode_result(input);
  if (!decoded) return assert_says_why(decoded.status());
  KVS_ASSERT(decoded->ops.size() <= input.size());
  KVS_ASSERT(kv::encode_result(*decoded) == input);
}

void seed_result(Seeds* out) {
  kv::CommandResult result;
  out->push_back(kv::encode_result(result));
  result.revision = 500;
  result.succeeded = true;
  result.ops.push_back({kv::Op::Kind::kGet, kv::kOpReverse, {{"k", "v", 1, 2, 3, 0, 1}}, 1, true});
  out->push_back(kv::encode_result(result));
  result.code = Code::kInvalid;
  result.message = "operation 1: the key is empty";
  out->push_back(kv::encode_result(result));
  result = {};
  result.replayed = result.shortened = true;
  out->push_back(kv::encode_result(result));
}

// ---- applying arbitrary log entries

struct Machine {
  Machine() : machine(kv::StateMachine::open(&store, wire::kVersionMax).value()) {}
  test::MemoryStore store;
  std::unique_ptr<kv::StateMachine> machine;
};

std::vector<kv::LogEntry> entries_of(Bytes input) {
  std::vector<kv::LogEntry> out;
  for (Decoder d(input); d.ok() && d.remaining() > 0;) {
    const Bytes data = d.bytes();
    if (d.ok()) out.push_back({1, out.size() + 1, kv::LogEntry::Kind::kCommand, data});
  }
  return out;
}

// Applying entries in one batch or one by one must give the same results and state. Reopening the
// state machine must not change that state.
void run_apply(Bytes input) {
  const std::vector<kv::LogEntry> entries = entries_of(input);
  Machine together, single;
  std::vector<kv::CommandResult> results, one_by_one;
  const Status batch = together.machine->apply(entries, &results);
  Status failed;
  for (const kv::LogEntry& e : entries) {
    std::vector<kv::CommandResult> one;
    failed = single.machine->apply({&e, 1}, &one);
    if (!failed.ok()) break;
    one_by_one.insert(one_by_one.end(), one.begin(), one.end());
  }
  KVS_ASSERT(batch.code() == failed.code());
  if (!batch.ok()) return assert_says_why(batch);
  KVS_ASSERT(results.size() == entries.size());
  KVS_ASSERT(results == one_by_one);
  KVS_ASSERT(together.store.data().contents() == single.store.data().contents());
  const auto reopened = kv::StateMachine::open(&together.store, wire::kVersionMax);
  KVS_ASSERT(reopened.ok());
  KVS_ASSERT((*reopened)->revision() == single.machine->revision());
  const kv::auth::RulesPtr loaded = (*reopened)->rules(), applied = single.machine->rules();
  KVS_ASSERT(loaded->settings() == applied->settings());
  KVS_ASSERT(loaded->users().size() == applied->users().size());
  KVS_ASSERT(loaded->roles().size() == applied->roles().size());
  KVS_ASSERT(loaded->service_keys().size() == applied->service_keys().size());
  KVS_ASSERT((*reopened)->progress().open_uploads == single.machine->progress().open_uploads);
  KVS_ASSERT((*reopened)->progress().newest_time_ms == single.machine->progress().newest_time_ms);
  KVS_ASSERT((*reopened)->progress().request_records == single.machine->progress().request_records);
}

void seed_apply(Seeds* out) {
  Seeds commands;
  seed_command(&commands);
  std::string all;
  for (const std::string& command : commands) {
    Encoder(&all).bytes(command);
    std::string one;
    Encoder(&one).bytes(command);
    out->push_back(one + one);
  }
  out->push_back(all);
  out->push_back(all + all);
  // Much later, retry the request and reuse its id for a different one.
  for (const bool same : {true, false}) {
    std::string later = kv::encode_command(identified_put(same ? "x" : "y"));
    kv::stamp_time(&later, uint64_t{1} << 40);
    Encoder(&all).bytes(later);
  }
  out->push_back(all);
}

// ---- steps, feeds and bases

// A store at the newest level, which gets one entry at a time.
struct MirrorSite : Machine {
  MirrorSite() { run(kv::RaiseLevel{wire::kVersionMax}); }

  kv::CommandResult run(const kv::Command& command) {
    const std::string encoded = kv::encode_command(command);
    const kv::LogEntry entry{1, machine->applied_index() + 1, kv::LogEntry::Kind::kCommand,
                             encoded};
    std::vector<kv::CommandResult> results;
    KVS_ASSERT(machine->apply({&entry, 1}, &results).ok());
    return results.front();
  }
  kv::MirrorCommand upload_base(Bytes base) {
    run(kv::UploadPart{1, 0, std::string(base)});
    return test::command_of(kv::InstallStep{1, 1, base.size()});
  }
};

// The input is a step, a feed or a base for an empty standby.  A refusal must change nothing, and
// any other state must load and work as a primary.
void run_mirror(Bytes input) {
  MirrorSite site;
  const std::string empty = test::base_of(site.store.data());
  site.run(test::command_of(kv::FollowStep{0, {"peer", "address"}, 0, {1}}));
  KVS_ASSERT(site.run(site.upload_base(empty)).succeeded);
  const auto kind = take_choice(&input, 3);
  kv::MirrorCommand command = test::command_of(kv::ApplyStep{1, {1}, std::string(input)});
  if (kind == 0) command.step = input;
  if (kind == 2) command = site.upload_base(input);
  const auto before = site.store.data().contents();
  if (const kv::CommandResult result = site.run(command); result.code != Code::kOk) {
    KVS_ASSERT(site.store.data().contents() == before);
    return assert_says_why({result.code, result.message});
  }
  KVS_ASSERT(site.machine->reload().ok());
  site.run(test::command_of(kv::PromoteStep{1, kv::Promotion::kDetach}));
  test::describe_keys(*site.store.open_view().value());
  for (const kv::LeaseChange& lease : site.machine->take_lease_changes().changes)
    site.run(kv::LeaseEnd{{{lease.id, 0}}});
  for (const kv::Command& sample : sample_commands()) site.run(sample);
  site.run(kv::Compact{site.machine->revision(), 100});
  KVS_ASSERT(site.machine->reload().ok());
}

void seed_mirror(Seeds* out) {
  const kv::MirrorPeer peer{"other", "address", {"upstream"}, {"a"}, true};
  for (const kv::MirrorStep& step : std::vector<kv::MirrorStep>{
           kv::FollowStep{1, peer, 2, {9}, true}, kv::InstallStep{1, 1, 5}, kv::ApplyStep{1, {1}},
           kv::ReportStep{1, {"mirror", 9, 5, 0, "error"}}, kv::DemoteStep{1, peer, 2},
           kv::PromoteStep{1, kv::Promotion::kFailover}})
    out->push_back('\0' + kv::encode_mirror_step(step));
  const kv::Lineage lineage{{"peer"}, {"other", 1, 5, kv::Timeline::Cause::kFailover, 1, 9}};
  for (const kv::MirrorStep& step : std::vector<kv::MirrorStep>{
           kv::FollowStep{1, peer, 1, {9}, true, lineage}, kv::DemoteStep{1, peer, 2, lineage},
           kv::PromoteStep{1, kv::Promotion::kFailover, {}, 9}})
    out->push_back('\0' + kv::encode_mirror_step(step, {"self", 7}));
  for (const bool has_parts : {false, true}) {
    MirrorSite source;
    source.run(test::sample_rules(kv::auth::Mode::kOff));
    source.run(kv::NamespaceChange{"a"});
    for (const kv::Command& command : sample_commands()) {
      if (has_parts || !std::holds_alternative<kv::UploadPart>(command)) source.run(command);
      const auto page = kv::serve_query(*source.store.open_view().value(), kv::FeedQuery{{1}});
      if (page && !has_parts) out->push_back('\1' + page->records);
      if (has_parts) out->push_back('\2' + test::base_of(source.store.data()));
    }
  }
}

// ---- records

void run_record(Bytes input) {
  const auto record = kv::decode_record_of("the key", input);
  if (!record) return assert_says_why(record.status());
  KVS_ASSERT(kv::encode_record(*record) == input);
  KVS_ASSERT(record->in_parts() || record->value.size() == record->value_bytes);
}

void seed_record(Seeds* out) {
  kv::Record record;
  record.create_revision = 4;
  record.mod_revision = 400;
  record.version = 4;
  record.value = "value";
  record.value_bytes = 5;
  out->push_back(kv::encode_record(record));
  record.value = {};
  record.value_bytes = 3 << 20;
  record.upload_id = 99;
  out->push_back(kv::encode_record(record));
  record.lease = kv::private_lease_id(400, 1);
  record.ttl_ms = 5000;
  out->push_back(kv::encode_record(record));
  record.change = 2;
  const std::string links = kv::links_after(record);
  record.links = links;
  record.mod_revision = 500;
  record.version = 5;
  out->push_back(kv::encode_record(record));
}

void run_system_record(Bytes input) {
  switch (take_choice(&input, 11)) {
    case 0: {
      const auto machine = kv::decode_machine(input);
      if (!machine) return assert_says_why(machine.status());
      KVS_ASSERT(kv::encode_machine(*machine) == input);
      return;
    }
    case 1: {
      const auto upload = kv::decode_upload(input);
      if (!upload) return assert_says_why(upload.status());
      KVS_ASSERT(kv::encode_upload(*upload) == input);
      KVS_ASSERT(kv::part_count(upload->bytes) == upload->parts);
      return;
    }
    case 3: {
      const auto version = kv::parse_deletion_key(input);
      if (!version) return assert_says_why(version.status());
      KVS_ASSERT(kv::deletion_key(version->key, version->revision) == input);
      return;
    }
    case 4: {
      const auto position = kv::parse_change_key(input);
      if (!position) return assert_says_why(position.status());
      KVS_ASSERT(kv::change_key(*position) == input);
      return;
    }
    case 5: {
      const auto change = kv::decode_change(input);
      if (!change) return assert_says_why(change.status());
      KVS_ASSERT(kv::encode_change(*change) == input);
      return;
    }
    case 6: {
      const auto lease = kv::decode_lease(input);
      if (!lease) return assert_says_why(lease.status());
      KVS_ASSERT(kv::encode_lease(*lease) == input);
      return;
    }
    case 7: {
      const auto id = kv::parse_lease_key(input);
      if (!id) return assert_says_why(id.status());
      KVS_ASSERT(kv::lease_key(*id) == input);
      return;
    }
    case 8: {
      const auto request = kv::decode_request(input);
      if (!request) return assert_says_why(request.status());
      KVS_ASSERT(kv::encode_request(*request) == input);
      return;
    }
    case 9: {
      const auto number = kv::parse_request_key(input);
      if (!number) return assert_says_why(number.status());
      KVS_ASSERT(kv::request_key(*number) == input);
      return;
    }
    default: {
      const auto id = kv::parse_upload_key(input);
      if (!id) return assert_says_why(id.status());
      KVS_ASSERT(kv::upload_key(*id) == input);
    }
  }
}

void seed_system_record(Seeds* out) {
  out->push_back(std::string(1, '\0') + kv::encode_machine({5, 6, 4, 3, 2}));
  out->push_back("\1" + kv::encode_upload({(1 << 20) + 1, 2, 12345}));
  out->push_back("\1" + kv::encode_upload({1, 1, 12345, 300}));
  out->push_back("\2" + kv::upload_key(0x1122334455667788));
  out->push_back("\3" + kv::deletion_key(std::string("a\0b", 3), 77));
  out->push_back("\4" + kv::change_key({77, 3}));
  kv::Change change;
  change.key = "key";
  change.before = "the version before";
  change.has_after = change.deleted = true;
  out->push_back("\5" + kv::encode_change(change));
  change.origin = {1'800'000'000'000, 300, true};
  out->push_back("\5" + kv::encode_change(change));
  out->push_back("\6" + kv::encode_lease({5000, 300, true}));
  out->push_back("\6" + kv::encode_lease({5000, 300, false, 300}));
  out->push_back("\7" + kv::lease_key(0x1122334455667));
  out->push_back("\10" + kv::encode_request({123456, {1, 2}, "me", "id", kv::encode_result({})}));
  out->push_back("\11" + kv::request_key(7));
}

constexpr Target kKvTargets[] = {
    {"command", run_command, seed_command},
    {"command_result", run_result, seed_result},
    {"apply", run_apply, seed_apply, 4'000},
    {"mirror", run_mirror, seed_mirror, 4'000},
    {"record", run_record, seed_record},
    {"system_record", run_system_record, seed_system_record},
};

}  // namespace

std::span<const Target> kv_targets() {
  return kKvTargets;
}

}  // namespace kvstore::fuzz
