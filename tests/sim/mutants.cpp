// Goal: the simulator finds classic bugs, each within a bounded number of seeds.  Method: this
// program contains a copy of the core with the bugs of planted_bugs.txt.  One bug at a time is
// switched on.  Each seed runs in its own process, because some bugs end in an assertion.  A bug
// that no seed finds fails the test, and so does a seed that also fails without the bug.
//
//   sim_mutants [--first N] [--seeds N] [--only NAME]
//
// KVS_MUTANT_SEEDS sets how many seeds each bug may take.
#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <vector>

#include <fmt/format.h>
#include <sys/wait.h>
#include <unistd.h>

#include "sim/run.hpp"

// The number of the bug of planted_bugs.txt that is switched on, or 0.
int active_bug = 0;

namespace kvstore::sim {
namespace {

constexpr uint64_t kDefaultSeeds = 6'000;

struct Mutant {
  const char* name;
  StorageBug storage = StorageBug::kNone;
  int core = 0;
  RunResult (*run)(const RunOptions&) = sim::run;
  uint64_t known_seed = 0;  // tried first; 0: none
};

const std::vector<Mutant>& mutants() {
  using S = StorageBug;
  static const std::vector<Mutant> all = {
#include "planted_bugs.inc"
      {"log write reported before its fsync", S::kReportBeforeSync},
      {"failed log write reported as done", S::kIgnoreWriteError},
      {"applied mark outside the batch", S::kMarkOutsideBatch},
      {"acknowledged tail cut at restart", S::kCutTail},
      {"state reported durable too early", S::kSyncTooEarly},
      {"snapshot put on top of the old state", S::kMergeSnapshot},
      {"hard state not stored by the engine", S::kForgetHardState},
      {"truncated entries return after a restart", S::kIgnoreTruncation},
      {"emptied disk comes back under its old id", S::kWipeKeepsId},
  };
  return all;
}

// Runs this seed with the bug enabled. Returns the violation, or "".
std::string find(const Mutant& mutant, uint64_t seed) {
  int ends[2];
  if (pipe(ends) != 0) return "(no pipe)";
  const pid_t child = fork();
  if (child == 0) {
    dup2(ends[1], STDERR_FILENO);
    active_bug = mutant.core;
    RunOptions options;
    options.seed = seed;
    options.bug = mutant.storage;
    const RunResult result = mutant.run(options);
    if (!result.good()) (void)!write(ends[1], result.invariant.data(), result.invariant.size());
    _exit(result.good() ? 0 : 1);
  }
  close(ends[1]);
  std::string shown;
  char buffer[512];
  for (ssize_t n; (n = read(ends[0], buffer, sizeof buffer)) > 0;)
    shown.append(buffer, static_cast<size_t>(n));
  close(ends[0]);
  int status = 0;
  waitpid(child, &status, 0);
  if (status == 0) return "";
  if (shown.empty()) return fmt::format("wait status {}", status);
  if (WIFEXITED(status)) return shown;
  const size_t at = shown.find("assertion failed: ");
  shown = at == std::string::npos ? shown : shown.substr(at);
  return shown.substr(0, std::min(shown.find(" (node"), shown.find('\n')));
}

// Returns whether the first seed that fails with the bug passes without it, and prints the result.
bool hunt(const Mutant& mutant, uint64_t first, uint64_t seeds) {
  uint64_t seed = mutant.known_seed;
  std::string found = seed == 0 ? "" : find(mutant, seed);
  for (uint64_t next = first; found.empty() && next < first + seeds; ++next) {
    seed = next;
    found = find(mutant, seed);
  }
  const std::string without_bug =
      found.empty() ? "" : find({.name = mutant.name, .run = mutant.run}, seed);
  std::string result = found.empty() ? "NOT FOUND" : found;
  if (!without_bug.empty()) result = "FAILS WITHOUT THE BUG: " + without_bug;
  fmt::print("{:<46}{:>7}  {}\n", mutant.name, seed, result.substr(0, 110));
  std::fflush(stdout);
  return !found.empty() && without_bug.empty();
}

int hunt_all(uint64_t first, uint64_t seeds, const std::string& only) {
  size_t missed = 0;
  size_t tried = 0;
  fmt::print("{:<46}{:>7}  {}\n", "bug", "seed", "found by");
  std::fflush(stdout);
  for (const Mutant& mutant : mutants()) {
    if (!only.empty() && only != mutant.name) continue;
    ++tried;
    if (!hunt(mutant, first, seeds)) ++missed;
  }
  fmt::print("{} of {} bugs found\n", tried - missed, tried);
  return missed == 0 && tried > 0 ? 0 : 1;
}

}  // namespace
}  // namespace kvstore::sim

int main(int argc, char** argv) {
  const char* variable = std::getenv("KVS_MUTANT_SEEDS");
  uint64_t seeds =
      variable != nullptr ? std::strtoull(variable, nullptr, 10) : kvstore::sim::kDefaultSeeds;
  uint64_t first = 1;
  std::string only;
  for (int i = 1; i < argc; ++i) {
    const std::string name = argv[i];
    if (i + 1 < argc && name == "--seeds") {
      seeds = std::strtoull(argv[++i], nullptr, 10);
    } else if (i + 1 < argc && name == "--first") {
      first = std::strtoull(argv[++i], nullptr, 10);
    } else if (i + 1 < argc && name == "--only") {
      only = argv[++i];
    } else {
      fmt::print(stderr, "usage: {} [--first N] [--seeds N] [--only BUG]\n", argv[0]);
      return 2;
    }
  }
  return kvstore::sim::hunt_all(first, seeds, only);
}
