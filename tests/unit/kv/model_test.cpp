// Goal: the state machine follows the data model for any commands and any batching.
// Method: random commands over few keys and uploads, so that they conflict; a simple model that
// never forgets gives the expected results, content, past and changes; the same log split into
// other batches must leave the same bytes in the store.  KVS_SEED=n runs one seed alone.
#include "model.hpp"

#include <cstdlib>

#include "command_generator.hpp"
#include "history_checks.hpp"
#include "support/sanitizer.hpp"

namespace kvstore::kv::test::model_test {
namespace {

// Applies the log in batches of 1..batch_max entries.
std::vector<CommandResult> run(Machine& m, std::span<const LogEntry> rest, size_t batch_max,
                               Generator& cuts) {
  std::vector<CommandResult> all, results;
  while (!rest.empty()) {
    size_t n = std::min<size_t>(rest.size(), 1 + cuts.below(batch_max));
    Status s = m.machine->apply(rest.first(n), &results);
    REQUIRE_MESSAGE(s.ok(), s.to_string());
    REQUIRE(results.size() == n);
    all.insert(all.end(), results.begin(), results.end());
    rest = rest.subspan(n);
    if (cuts.below(20) == 0) m.reopen();
  }
  return all;
}

// Checks the stored leases, their key index and the reported lease changes against the model.
void check_leases(Machine& m, const Model& model, std::map<uint64_t, LeaseChange>* reported) {
  const MemoryData data = m.store.data();
  size_t stored = 0, indexed = 0, leased = 0;
  for (const auto& [key, value] : data.tables.at(kTableSystem)) {
    indexed += key.starts_with("leasekey/") ? 1 : 0;
    if (!key.starts_with(kLeasePrefix)) continue;
    stored++;
    auto lease = model.leases.find(parse_lease_key(key).value());
    REQUIRE(lease != model.leases.end());
    CHECK(decode_lease(value).value() == lease->second);
  }
  for (const auto& [key, value] : model.values) {
    if (value.lease == 0) continue;
    leased++;
    CHECK(data.tables.at(kTableSystem).count(lease_index_key(value.lease, key)) == 1);
  }
  CHECK(stored == model.leases.size());
  CHECK(indexed == leased);
  LeaseChanges changes = m.machine->take_lease_changes();
  if (changes.reset) reported->clear();
  for (const LeaseChange& change : changes.changes) {
    if (change.ttl_ms == 0)
      CHECK(reported->erase(change.id) == 1);
    else
      (*reported)[change.id] = change;
  }
  REQUIRE(reported->size() == model.leases.size());
  for (const auto& [id, lease] : model.leases)
    CHECK((*reported)[id] ==
          LeaseChange{id, lease.generation, lease.ttl_ms, lease.ending, lease.owner});
}

void check_content(Machine& m, const Model& model) {
  MemoryData data = m.store.data();
  size_t parts = 0;
  CHECK(data.tables[kTableUser].size() == model.values.size());
  for (const auto& [key, value] : model.values) {
    Item item = m.item(key);
    CHECK(item.version == value.version);
    CHECK(item.create_revision == value.create_revision);
    CHECK(item.mod_revision == value.mod_revision);
    std::string bytes = item.value;
    for (uint32_t i = 0; value.upload_id != 0 && bytes.size() < value.bytes().size(); i++, parts++)
      bytes += data.tables[kTableParts][part_key(value.upload_id, i)];
    CHECK((bytes == value.bytes()));
  }
  uint64_t cost = 0;
  size_t deletions = 0;
  std::set<uint64_t> counted = {0};  // upload ids; versions of a key may share one
  for (const auto& [key, value] : model.values) counted.insert(value.upload_id);
  for (const ModelChange& change : model.changes) {
    cost += change.cost();
    deletions += change.deleted ? 1 : 0;
    if (change.before && counted.insert(change.before->upload_id).second)
      parts += part_count(change.before->bytes().size());
  }
  CHECK(data.tables[kTableChanges].size() == model.changes.size());
  CHECK(data.tables[kTableDeletions].size() == deletions);
  CHECK(m.machine->progress().history_bytes == cost);
  CHECK(m.machine->compacted_revision() == model.compacted);
  uint64_t oldest = 0;
  for (const auto& [id, upload] : model.uploads) {
    for (uint32_t i = 0; i < upload.parts.size(); i++, parts++)
      CHECK((data.tables[kTableParts][part_key(id, i)] == upload.parts[i]));
    if (oldest == 0 || upload.last_time_ms < oldest) oldest = upload.last_time_ms;
  }
  CHECK(data.tables[kTableParts].size() == parts);
  CHECK(m.machine->progress().open_uploads == model.uploads.size());
  CHECK(m.machine->progress().oldest_upload_ms == oldest);
  CHECK(m.machine->revision() == model.revision);
  CHECK(m.machine->progress().request_records == model.requests.size());
  const auto& system = data.tables[kTableSystem];
  CHECK(static_cast<size_t>(std::count_if(system.begin(), system.end(), [](const auto& pair) {
          return pair.first.starts_with(kRequestPrefix);
        })) == model.requests.size());
}

// Counts each outcome, to show that the logs reach all of them.
struct Outcomes {
  std::map<Code, int> codes;
  int then_branches = 0;
  int else_branches = 0;
  int limited = 0;
  int nested = 0;
  int kept = 0;
  int large_values = 0;
  int compacted = 0;
  int leases_ended = 0;  // with keys
  int expired = 0;
  int replayed = 0;
  PastOutcomes past;
};

void count(const CommandResult& r, const Command& command, Outcomes* outcomes) {
  outcomes->codes[r.code]++;
  outcomes->replayed += r.replayed ? 1 : 0;
  if (std::holds_alternative<Compact>(command) && r.code == Code::kOk && r.ops[0].count > 0)
    outcomes->compacted++;
  if (std::holds_alternative<LeaseEnd>(command) && r.code == Code::kOk && r.ops[0].count > 0)
    outcomes->leases_ended++;
  if (r.code != Code::kOk || !std::holds_alternative<Txn>(command)) return;
  (r.succeeded ? outcomes->then_branches : outcomes->else_branches)++;
  for (const OpResult& op : r.ops) {
    outcomes->nested += op.kind == Op::Kind::kTxn ? 1 : 0;
    outcomes->kept += (op.flags & kOpKeepValue) != 0 ? 1 : 0;
    outcomes->limited += op.more ? 1 : 0;
    for (const Item& item : op.items) outcomes->large_values += item.value_bytes >= kPartBytes;
  }
}

constexpr RequestLimits kRequestLimits = {.records_max = 6, .keep_ms = 300};
constexpr size_t kCommands = 400;
constexpr size_t kChunk = 80;  // commands between comparisons with the model

void check_seed(uint64_t seed, Outcomes* outcomes) {
  INFO("seed=" << seed);
  // Every fifth seed has values that a store can share between a key and the history.
  Generator generator(seed, {.value_bytes_end = seed % 5 == 0 ? 3000u : 3u});
  std::vector<TimedCommand> commands;
  for (size_t i = 0; i < kCommands; i++) commands.push_back(generator.next());
  // The history then has changes without and with an origin.
  commands[seed * 7 % (kCommands / 2)].command = RaiseLevel{kFeatureLevelMax};
  Log log = encode(commands);

  Machine reference(kRequestLimits);
  if (seed % 2 == 0) reference.store.head_bytes = seed % 24;
  std::vector<CommandResult> results;
  Model model(kRequestLimits);
  std::map<uint64_t, LeaseChange> reported;
  for (size_t i = 0; i < commands.size(); i++) {
    INFO("entry " << i + 1);
    if (i % kChunk == 0) {
      auto chunk = run(reference, std::span(log.entries).subspan(i, kChunk), 16, generator);
      results.insert(results.end(), chunk.begin(), chunk.end());
    }
    CommandResult expected = model.apply(commands[i].command, commands[i].time_ms,
                                         {commands[i].unix_time_ms(), commands[i].user()});
    expected.message = results[i].message;
    CHECK(results[i].code == expected.code);
    // The model keeps large results whole.
    CHECK((results[i] == expected || (results[i].shortened && seed % 5 == 0 && expected.replayed)));
    count(expected, commands[i].command, outcomes);
    if (i % kChunk == kChunk - 1) {
      check_content(reference, model);
      for (const ModelChange& change : model.changes) outcomes->expired += change.origin.expired;
      check_leases(reference, model, &reported);
      outcomes->past.add(
          check_past(reference, model, [&](uint64_t n) { return generator.below(n); }));
    }
  }

  for (size_t batch_max : {size_t{1}, size_t{5}, commands.size()}) {
    INFO("batches of up to " << batch_max);
    Machine other(kRequestLimits);
    if ((seed + batch_max) % 3 != 0) other.store.head_bytes = (seed + batch_max) % 32;
    CHECK((run(other, log.entries, batch_max, generator) == results));
    CHECK((other.store.data().contents() == reference.store.data().contents()));
    CHECK(other.store.data().applied.index == reference.store.data().applied.index);
  }
}

}  // namespace

TEST_CASE("random logs give the model's results, however they are split into batches") {
  Outcomes outcomes;
  if (const char* seed = std::getenv("KVS_SEED")) {
    check_seed(std::strtoull(seed, nullptr, 10), &outcomes);
    return;
  }
  for (uint64_t seed = 1; seed <= 140 / kvstore::test::kRoundsDivisor; seed++)
    check_seed(seed, &outcomes);
  if (kvstore::test::kRoundsDivisor > 1) return;  // the coverage below needs all seeds
  for (Code code : {Code::kOk, Code::kInvalid, Code::kNotFound, Code::kConflict}) {
    CAPTURE(code_name(code));
    CHECK(outcomes.codes[code] > 100);
  }
  CHECK(outcomes.then_branches > 1000);
  CHECK(outcomes.else_branches > 1000);
  CHECK(outcomes.nested > 100);
  CHECK(outcomes.kept > 100);
  CHECK(outcomes.limited > 100);
  CHECK(outcomes.large_values > 10);
  CHECK(outcomes.compacted > 500);
  CHECK(outcomes.leases_ended > 200);
  CHECK(outcomes.expired > 20);
  CHECK(outcomes.replayed > 500);
  CHECK(outcomes.past.reads > 10'000);
  CHECK(outcomes.past.changes > 5'000);
  CHECK(outcomes.past.large_reads > 10);
  CHECK(outcomes.past.refused > 100);
}

}  // namespace kvstore::kv::test::model_test
