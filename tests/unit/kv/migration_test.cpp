// Goal: a converted state of format 1 has the same past and future as the original.
// Method: a random log fills a state, which is rewritten in format 1 and converted back. The result
// is compared with the model, and must then apply more commands as the original does.
// tests/releases opens the files of the real release.
#include "base/codec.hpp"
#include "command_generator.hpp"
#include "history_checks.hpp"
#include "kv/commands/txn_tree.hpp"
#include "kv/records/history.hpp"
#include "migration/format1.hpp"
#include "support/sanitizer.hpp"

namespace kvstore::kv::test::migration_test {
namespace {

constexpr uint32_t kOldVersions = 3;

std::string old_record(Bytes current) {
  const Record record = decode_record(current).value();
  std::string out;
  Encoder e(&out);
  e.u8(record.ttl_ms != 0 ? 2 : 1);
  e.u8(record.in_parts() ? 1 : 0);
  for (const uint64_t number :
       {record.create_revision, record.mod_revision - record.create_revision, record.version,
        record.lease})
    e.varint(number);
  if (record.ttl_ms != 0) e.varint(record.ttl_ms);
  if (record.in_parts()) {
    e.u64(record.upload_id);
    e.varint(record.value_bytes);
  }
  e.raw(record.value);
  return out;
}

MemoryData in_format1(MemoryData data) {
  data.tables[kTableSystem].at(std::string(kMachineKey))[0] = 2;
  for (auto& [key, record] : data.tables[kTableUser]) record = old_record(record);
  data.tables[kOldVersions].clear();
  for (auto& [position, stored] : data.tables[kTableChanges]) {
    const Change change = decode_change(stored).value();
    const bool had_before = !change.before.empty();
    const uint64_t upload_id = had_before ? decode_record(change.before)->upload_id : 0;
    std::string out;
    Encoder e(&out);
    e.u8(1);
    e.u8(static_cast<uint8_t>((had_before ? 1 : 0) | (change.has_after ? 2 : 0) |
                              (upload_id != 0 ? 4 : 0)));
    if (had_before) {
      const uint64_t revision = parse_change_key(position)->revision;
      data.tables[kOldVersions][deletion_key(change.key, revision)] = old_record(change.before);
      e.varint(change.before.size());
    }
    if (upload_id != 0) e.u64(upload_id);
    e.raw(change.key);
    stored = out;
  }
  return data;
}

Result<MemoryData> convert(const MemoryData& old) {
  kvstore::test::MemoryView view(std::make_shared<const MemoryData>(old));
  REQUIRE(migration::has_format1(view).value());
  MemoryData out{{}, old.applied};
  const Status status =
      migration::convert_format1(view, [&](uint32_t table, std::string key, std::string value) {
        REQUIRE(out.tables[table].emplace(std::move(key), std::move(value)).second);
        return Status();
      });
  if (!status.ok()) return status;
  return out;
}

// Omits what format 1 could not store.
Command next_old_command(Generator* generator, bool compacts) {
  Command command = generator->next().command;
  if (auto* txn = std::get_if<Txn>(&command))
    for_each_op(*txn, [](Op& op) { op.flags &= ~kOpKeepValue; });
  auto* compact = std::get_if<Compact>(&command);
  if (compact != nullptr) compact->watchable = false;
  const bool omits = std::holds_alternative<BumpRevision>(command) || (compact && !compacts);
  return omits ? Checkpoint() : command;
}

void check_seed(uint64_t seed) {
  INFO("seed=" << seed);
  Generator generator(seed);
  Machine original;
  Model model{RequestLimits()};
  const auto apply = [&](const Command& command) {
    model.apply(command, original.time_ms, {});
    return original.apply(command);
  };
  const auto below = [&](uint64_t n) { return generator.below(n); };
  for (int i = 0; i < 300; i++) apply(next_old_command(&generator, true));
  // This usually leaves changes that are compacted but not yet removed.
  apply(Compact{original.machine->revision() * (seed % 5) / 4, 1});
  Machine converted;
  converted.store.replace(convert(in_format1(original.store.data())).value());
  converted.index = original.index;
  converted.reopen();

  const Compact finish{0, kCompactChangesMax};
  apply(finish);
  converted.apply(finish);
  MemoryData expected = original.store.data(), actual = converted.store.data();
  for (const uint32_t table : {kTableSystem, kTableParts, kTableDeletions})
    CHECK((actual.tables[table] == expected.tables[table]));
  check_past(converted, model, below);
  for (int i = 0; i < 100; i++) {
    const Command command = next_old_command(&generator, true);
    REQUIRE((converted.apply(command) == apply(command)));
  }
  check_past(converted, model, below);
}

MemoryData uncompacted_state(uint64_t seed) {
  Generator generator(seed);
  Machine m;
  for (int i = 0; i < 300; i++) m.apply(next_old_command(&generator, false));
  return m.store.data();
}

TEST_CASE("a converted state has the past and the future of the original") {
  for (uint64_t seed = 1; seed <= 60 / kvstore::test::kRoundsDivisor; seed++) check_seed(seed);
}

TEST_CASE("without compaction, a converted state has the bytes of the original") {
  for (uint64_t seed = 1; seed <= 20; seed++) {
    const MemoryData original = uncompacted_state(seed);
    CHECK((convert(in_format1(original))->contents() == original.contents()));
  }
}

TEST_CASE("a state of format 1 that lacks a version or a change is not converted") {
  MemoryData old = in_format1(uncompacted_state(1));
  old.tables.erase(kTableParts);  // only makes the copies cheap
  for (const uint32_t table : {kTableUser, kOldVersions, kTableChanges}) {
    REQUIRE(!old.tables[table].empty());
    for (const auto& [key, value] : old.tables[table]) {
      MemoryData damaged = old;
      damaged.tables[table].erase(key);
      CHECK(convert(damaged).status().code() == Code::kCorrupt);
      damaged.tables[table][key] = value.substr(0, 2);
      CHECK(convert(damaged).status().code() == Code::kCorrupt);
    }
  }
}

}  // namespace
}  // namespace kvstore::kv::test::migration_test
