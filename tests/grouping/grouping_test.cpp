// Goal: how a log is split into groups of entries, which differs between nodes, changes neither a
// result nor the state, whatever the engine.
// Method: random logs of every kind of command under tiny limits, applied one by one to a memory
// store; then in random groups and all at once, with other bounds of memory and reopened in
// between, to the memory store, LevelDB and SQLite.  Results, state hashes and the stored
// configuration must be equal.
//
// KVS_GROUPING_SEEDS and KVS_GROUPING_FIRST choose the seeds; with KVS_GROUPING_SECONDS the test
// continues from the first seed for that many seconds.
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <filesystem>

#include "kv/read/state_hash.hpp"
#include "plugin/state_store.hpp"
#include "support/sanitizer.hpp"
#include "support/temp_dir.hpp"
#include "unit/kv/command_generator.hpp"
#include "unit/runtime/plugin_set.hpp"

namespace kvstore::kv::test::grouping_test {
namespace {

constexpr uint64_t kDefaultSeeds = 60;
constexpr size_t kCommands = 300;
constexpr Generator::Options kGenerator = {.more_keys = 60, .value_bytes_end = 40};

Limits tiny_limits() {
  Limits limits;
  limits.requests = {.records_max = 6, .keep_ms = 300};
  limits.txn_changes_max = 4;
  limits.txn_history_bytes_max = 60;
  limits.txn_visits_max = 12;
  limits.txn_read_bytes_max = 300;
  limits.result_bytes_max = 500;
  limits.open_uploads_max = 4;
  limits.leases_max = 7;
  limits.lease_end_keys_max = 3;
  limits.lease_end_bytes_max = 200;
  return limits;
}

// Generates commands interleaved with entries of other kinds.
Log make_log(Generator& generator) {
  Log log;
  std::vector<LogEntry::Kind> kinds;
  const size_t raised = generator.below(kCommands);  // behaviour depends on the feature level
  for (size_t i = 0; i < kCommands; i++) {
    // The generator counts every entry, since the generations of leases are indexes.
    TimedCommand next = generator.next();
    const uint64_t dice = i == raised ? 3 : generator.below(40);
    kinds.push_back(dice == 0   ? LogEntry::Kind::kConfiguration
                    : dice == 1 ? LogEntry::Kind::kNoop
                                : LogEntry::Kind::kCommand);
    if (dice == 0) {
      log.bytes.push_back("configuration " + std::to_string(i));
    } else {
      if (dice == 2) next.command = Checkpoint();
      if (i == raised) next.command = RaiseLevel{wire::kVersionMax};
      log.bytes.push_back(next.encode());
    }
  }
  for (size_t i = 0; i < kCommands; i++)
    log.entries.push_back({1 + i / 100, i + 1, kinds[i], log.bytes[i]});
  return log;
}

struct Outcome {
  std::vector<CommandResult> results;
  StateHash hash;
  std::string configuration;
};

// Applies the log in groups of 1..group_max entries.
Outcome apply(Store* store, const Log& log, const Limits& limits, size_t group_max,
              Generator& random) {
  Outcome out;
  std::unique_ptr<StateMachine> machine;
  std::vector<CommandResult> results;
  for (std::span<const LogEntry> rest = log.entries; !rest.empty();) {
    if (machine == nullptr || random.below(15) == 0) {
      auto opened = StateMachine::open(store, wire::kVersionMax, limits);
      REQUIRE_MESSAGE(opened.ok(), opened.status().to_string());
      machine = std::move(*opened);
    }
    const size_t n = std::min<size_t>(rest.size(), 1 + random.below(group_max));
    const Status applied = machine->apply(rest.first(n), &results);
    REQUIRE_MESSAGE(applied.ok(), applied.to_string());
    out.results.insert(out.results.end(), results.begin(), results.end());
    rest = rest.subspan(n);
  }
  auto view = store->open_view();
  REQUIRE(view.ok());
  const auto hash = hash_state(**view, [] { return false; });
  const auto mark = (*view)->applied();
  REQUIRE(hash.ok());
  REQUIRE(mark.ok());
  out.hash = *hash;
  out.configuration = mark->meta;
  return out;
}

void compare(const Outcome& outcome, const Outcome& expected) {
  REQUIRE(outcome.results.size() == expected.results.size());
  for (size_t i = 0; i < expected.results.size(); i++) {
    INFO("entry " << i + 1 << ": " << outcome.results[i].message << " / "
                  << expected.results[i].message);
    REQUIRE((outcome.results[i] == expected.results[i]));
  }
  CHECK(outcome.hash.hash == expected.hash.hash);
  CHECK(outcome.hash.pairs == expected.hash.pairs);
  CHECK(outcome.hash.index == expected.hash.index);
  CHECK(outcome.hash.term == expected.hash.term);
  CHECK(outcome.configuration == expected.configuration);
}

struct Engine {
  const char* name;
  const char* plugin;  // environment variable with the plugin's path
  const char* config;
};
// Small buffers, so that tables and checkpoints are written.
constexpr Engine kEngines[] = {
    {"leveldb", "KVS_LEVELDB_PLUGIN", R"({"write_buffer_bytes": 65536})"},
    {"sqlite", "KVS_SQLITE_PLUGIN", R"({"wal_checkpoint_bytes": 65536})"},
};

Outcome apply_on(const Engine& engine, const Log& log, const Limits& limits, size_t group_max,
                 Generator& random) {
  kvstore::test::TempDir dir("grouping");
  plugin::StorageOptions options;
  options.data_dir = dir.path() + "/state";
  options.config_json = engine.config;
  options.create = true;
  std::filesystem::create_directories(options.data_dir);
  auto opened =
      plugin::StateStore::open(kvstore::test::state_plugin(engine.plugin),
                               kvstore::test::runtime_host(), options, {true, engine.name});
  REQUIRE_MESSAGE(opened.ok(), opened.status().to_string());
  return apply(&*opened, log, limits, group_max, random);
}

// Counts rejections by limits, keyed by a fragment of the message.
using Refusals = std::map<std::string, int>;

void count(const Outcome& outcome, Refusals* refusals) {
  for (const CommandResult& r : outcome.results) {
    for (auto& [message, times] : *refusals)
      times += r.message.find(message) != std::string::npos ? 1 : 0;
  }
}

void check_seed(uint64_t seed, Refusals* refusals) {
  INFO("KVS_GROUPING_FIRST=" << seed << " KVS_GROUPING_SEEDS=1");
  Generator generator(seed, kGenerator);
  const Log log = make_log(generator);
  Limits limits = tiny_limits();
  MemoryStore alone;
  const Outcome expected = apply(&alone, log, limits, 1, generator);
  count(expected, refusals);
  for (const size_t group_max : {size_t{8}, 4 * log.entries.size()}) {
    INFO("groups of up to " << group_max);
    limits.batch.kept_bytes_max = generator.below(500);
    limits.batch.pending_bytes_max = 1 + generator.below(20'000);
    MemoryStore memory;
    compare(apply(&memory, log, limits, group_max, generator), expected);
    for (const Engine& engine : kEngines) {
      INFO(engine.name);
      compare(apply_on(engine, log, limits, group_max, generator), expected);
    }
  }
}

uint64_t number_from(const char* variable, uint64_t fallback) {
  const char* text = std::getenv(variable);
  return text == nullptr ? fallback : std::strtoull(text, nullptr, 10);
}

}  // namespace

TEST_CASE("neither results nor the state depend on how the log is split into groups") {
  using Clock = std::chrono::steady_clock;
  const uint64_t first = number_from("KVS_GROUPING_FIRST", 1);
  const uint64_t seeds =
      number_from("KVS_GROUPING_SEEDS", kDefaultSeeds / kvstore::test::kRoundsDivisor);
  const auto end = Clock::now() + std::chrono::seconds(number_from("KVS_GROUPING_SECONDS", 0));
  Refusals refusals = {{"keys in its ranges: narrow", 0},
                       {"bytes of keys and values in its ranges", 0},
                       {"would change more than", 0},
                       {"the results would exceed", 0},
                       {"of the deleted range exceed", 0},
                       {"in a nested transaction exceed", 0},
                       {"too many uploads", 0},
                       {"too many leases", 0}};
  uint64_t seed = first;
  while (seed < first + seeds || Clock::now() < end) check_seed(seed++, &refusals);
  std::printf("%llu logs with the same results in all groups\n",
              static_cast<unsigned long long>(seed - first));
  if (seed - first < kDefaultSeeds) return;
  for (const auto& [message, times] : refusals) {
    INFO(message);
    CHECK(times > 0);
  }
}

}  // namespace kvstore::kv::test::grouping_test
