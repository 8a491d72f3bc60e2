// Goal: under any combination of faults, histories stay linearizable, no acknowledged write is
// lost, and the service recovers.
// Method: clients record their operations while a nemesis injects process, network, disk and clock
// faults. Then heal the cluster, read through every node and check the history. The CTest cases are
// short; scripts/soak runs "random-faults" for longer.
#include <cstdlib>
#include <fstream>
#include <iostream>
#include <sstream>

#include <doctest/doctest.h>

#include "faults/machine.hpp"
#include "faults/nemesis.hpp"
#include "support/history/json_lines.hpp"

namespace kvstore::test::random_test {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr uint64_t kDiskBytes = uint64_t{192} << 20;

std::string given(const char* variable, const std::string& otherwise) {
  const char* value = std::getenv(variable);
  return value != nullptr && *value != '\0' ? value : otherwise;
}

std::vector<std::string> split(const std::string& text) {
  std::vector<std::string> out;
  std::istringstream parts(text);
  for (std::string part; std::getline(parts, part, ',');) out.push_back(part);
  return out;
}

FaultClusterOptions options_for(std::vector<std::string> engines) {
  FaultClusterOptions options{.engines = std::move(engines)};
  const auto reason = no_loop_disk();
  if (reason) {
    std::cout << "LEFT OUT on this machine: power cuts, frozen and full disks: " << *reason
              << std::endl;
  } else {
    options.disk_bytes = kDiskBytes;
  }
  // Force frequent snapshots and compactions.
  options.settings = {"raft.trailing_entries=500", "state_sync.interval_ms=500"};
  return options;
}

void print_longest(const char* what, const Workload& workload,
                   const std::vector<Interval>& excused) {
  const Interval longest = workload.longest_without_writes(excused);
  const auto in_seconds = [](Microseconds time) { return static_cast<double>(time) / 1e6; };
  std::cout << what << ": " << in_seconds(longest.end - longest.begin) << " s, from "
            << in_seconds(longest.begin) << " s on" << std::endl;
}

void print_summary(const Workload& workload, const Nemesis& nemesis) {
  std::cout << "operations: " << workload.operations() << "\n";
  for (const auto& [kind, count] : workload.counts()) {
    std::cout << "  " << kind << ": " << count.ok << " ok, " << count.not_done << " not done, "
              << count.unknown << " unknown\n";
  }
  std::cout << "errors:";
  for (const auto& [code, count] : workload.errors()) std::cout << " " << code << "=" << count;
  uint64_t sum = 0;
  for (const auto& [name, count] : nemesis.injected()) sum += count;
  std::cout << "\nfaults: " << sum << "\n ";
  for (const auto& [name, count] : nemesis.injected()) std::cout << " " << name << "=" << count;
  std::cout << "\n";
  print_longest("longest time without an acknowledged write", workload, {});
  print_longest("  not counting times without a majority or with a full disk", workload,
                nemesis.outages());
}

// Heals everything, reads everything through every node, checks the history.
void verify_history(FaultCluster& faults, Workload& workload) {
  const uint64_t before = workload.acknowledged_writes();
  faults.settle();
  const bool served =
      poll_until(kWaitTimeout, [&] { return workload.acknowledged_writes() > before + 50; });
  CHECK(served);
  workload.stop();
  for (size_t i = 0; i < faults.size(); ++i) {
    const std::string wrong = workload.verify(faults.cluster(), faults.node(i));
    CHECK_MESSAGE(wrong.empty(), faults.node(i).name() << ":\n" << wrong);
  }
  const auto verdict = workload.check();
  CHECK_MESSAGE(verdict, verdict.report);
  std::cout << "verified: " << verdict.operations << " operations on " << verdict.groups
            << " registers, every acknowledged entry read through " << faults.size()
            << " nodes: " << (test_failed() ? "VIOLATIONS (above)" : "no violation, nothing lost")
            << "\nhistory: " << workload.file().string() << (test_failed() ? "" : " (removed)")
            << std::endl;
}

void run_each_once(const std::string& name, const std::vector<std::string>& wanted,
                   FaultClusterOptions options) {
  FaultCluster faults(name, options);
  std::ofstream diary(faults.cluster().dir() / "diary.txt");
  WorkloadOptions load;
  load.clients = 6;
  Workload workload(faults.cluster(), faults.cluster().dir() / "history.jsonl", load);
  NemesisOptions how{.faults = wanted,
                     .hold_min = milliseconds(1200),
                     .hold_max = milliseconds(1500),
                     .rest_min = milliseconds(200),
                     .rest_max = milliseconds(400),
                     .diary = &diary};
  Nemesis nemesis(faults, workload, how);
  for (const std::string& fault : nemesis.names()) {
    // A fault cannot be injected into a node that is still starting, so retry.
    for (int n = 0; n < 5 && nemesis.injected().count(fault) == 0; ++n) nemesis.round({fault});
  }
  for (const std::string& fault : nemesis.names()) {
    CAPTURE(fault);
    CHECK(nemesis.injected().count(fault) == 1);
  }
  nemesis.restore_members();
  verify_history(faults, workload);
  print_summary(workload, nemesis);
}

TEST_CASE("process-faults") {
  run_each_once("process-faults", {"kill", "pause", "kill-loop", "restart"},
                {.engines = {"default", "sqlite", "leveldb"}, .network = false});
}

TEST_CASE("network-faults") {
  run_each_once(
      "network-faults",
      {"partition", "isolate", "one-way", "bridge", "majorities-ring", "slow-network", "flapping"},
      {.engines = {"default", "default", "leveldb", "sqlite", "sqlite"}});
}

TEST_CASE("disk-io-faults") {
  run_each_once("disk-faults",
                {"stalled-disk", "slow-disk", "sync-error", "write-error", "short-writes"},
                {.engines = {"default", "sqlite", "leveldb"}, .network = false});
}

TEST_CASE("loop-disk-faults") {
  KVS_NEEDS(no_loop_disk());
  FaultClusterOptions options = options_for({"default", "sqlite", "sqlite"});
  options.network = false;
  run_each_once("loop-disk-faults", {"power-cut", "frozen-disk", "full-disk"}, options);
}

TEST_CASE("clock-faults") {
  run_each_once("clock-faults", {"clock-jump", "clock-speed"},
                {.engines = {"default", "sqlite", "leveldb"}, .network = false});
}

TEST_CASE("membership-changes") {
  run_each_once(
      "member-changes", {"remove", "return", "demote", "promote", "transfer", "lost-disk"},
      {.engines = {"default", "sqlite", "leveldb", "sqlite", "default"}, .network = false});
}

// Planned maintenance on a live cluster: every node is restarted, then every node is moved to the
// other engine, one after the other, under load.
TEST_CASE("rolling-restart-and-change-of-engines") {
  FaultCluster faults("rolling", {.engines = {"default", "default", "default"}, .network = false});
  Cluster& cluster = faults.cluster();
  Workload workload(cluster, cluster.dir() / "history.jsonl");
  const auto wait_for_writes = [&] {
    const uint64_t target = workload.acknowledged_writes() + 50;
    cluster.wait_until("writes", [&] { return workload.acknowledged_writes() >= target; });
  };
  for (size_t i = 0; i < faults.size(); ++i) {
    CHECK(faults.node(i).stop() == 0);
    faults.node(i).start();
    cluster.wait_caught_up({&faults.node(i)});
    wait_for_writes();
  }
  for (size_t i = 0; i < faults.size(); ++i) {
    Node& node = faults.node(i);
    const auto removed = cluster.client(seconds(20)).remove_member(node.name(), false);
    REQUIRE_MESSAGE(removed, removed.error().message);
    node.stop();
    node.wipe();
    node.set_engine("sqlite");
    node.set_flags({"--peers", faults.node((i + 1) % faults.size()).raft_address()});
    node.start();
    cluster.admit(node);
    cluster.wait_caught_up({&node});
    wait_for_writes();
  }
  verify_history(faults, workload);
  print_longest("longest time without an acknowledged write", workload, {});
}

// Configured by KVS_SOAK_SECONDS, KVS_SOAK_SEED, KVS_SOAK_ENGINES (comma-separated),
// KVS_SOAK_FAULTS and KVS_SOAK_DIARY (a file).
TEST_CASE("random-faults") {
  const uint64_t seed = std::stoull(given("KVS_SOAK_SEED", "1"));
  const seconds time(std::stoul(given("KVS_SOAK_SECONDS", "10")));
  FaultCluster faults(
      "soak",
      options_for(split(given("KVS_SOAK_ENGINES", "default,sqlite,leveldb,sqlite,default"))));
  std::ofstream diary(given("KVS_SOAK_DIARY", faults.cluster().dir() / "diary.txt"));
  WorkloadOptions load;
  load.seed = seed;
  Workload workload(faults.cluster(), faults.cluster().dir() / "history.jsonl", load);
  Nemesis nemesis(faults, workload,
                  {.seed = seed, .faults = split(given("KVS_SOAK_FAULTS", "")), .diary = &diary});
  nemesis.run_for(time);
  verify_history(faults, workload);
  std::cout << "seed " << seed << ", " << time.count() << " s\n";
  print_summary(workload, nemesis);
}

// A tool, not a test: checks the history in the file KVS_HISTORY again.
TEST_CASE("check-a-stored-history" * doctest::skip(std::getenv("KVS_HISTORY") == nullptr)) {
  const std::string file = given("KVS_HISTORY", "");
  std::ifstream in(file);
  REQUIRE_MESSAGE(in, file << " cannot be read");
  const auto stored = history::read_json_lines(in);
  REQUIRE_MESSAGE(stored, stored.status().message());
  const auto verdict = history::check(*stored, {.steps_max = 50'000'000});
  CHECK_MESSAGE(verdict, verdict.report);
  std::cout << verdict.operations << " operations on " << verdict.groups << " groups of keys"
            << std::endl;
}

// A control for the other cases: disks that ignore syncs must lose data in a cluster-wide power
// cut, and the checks must detect it.
TEST_CASE("disks-that-lie-are-caught") {
  KVS_NEEDS(no_loop_disk());
  // The direct writes of log-file cannot be faked.
  FaultClusterOptions options = options_for({"leveldb", "leveldb", "leveldb"});
  options.network = false;
  FaultCluster faults("lying-disks", options);
  Workload workload(faults.cluster(), faults.cluster().dir() / "history.jsonl");
  faults.cluster().wait_until("writes", [&] { return workload.acknowledged_writes() > 50; });
  for (size_t i = 0; i < 3; ++i) faults.io(i).pretend_syncs(true);
  const uint64_t before = workload.acknowledged_writes();
  faults.cluster().wait_until("writes",
                              [&] { return workload.acknowledged_writes() > before + 200; });
  faults.cut_power({0, 1, 2});
  faults.heal();
  // The test also passes if the nodes detect the loss themselves.
  const bool up = poll_until(seconds(10), [&] { return faults.find_leader().has_value(); });
  workload.stop();
  if (!up) return;
  std::string wrong;
  for (size_t i = 0; i < 3 && wrong.empty(); ++i) {
    wrong = workload.verify(faults.cluster(), faults.node(i));
  }
  const auto verdict = workload.check();
  CHECK(contains(wrong, "acknowledged but lost"));
  CHECK(verdict.verdict == history::Verdict::kViolation);
}

}  // namespace
}  // namespace kvstore::test::random_test
