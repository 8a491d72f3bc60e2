// Goal: no acknowledged write is lost and no read is stale, whatever happens to machines and
// network.
// Method: a seed decides crashes, power cuts, partitions, drops, full lanes and delays while
// clients write and read on every node; then everything heals, and all nodes must converge to one
// state that holds every acknowledged write and none that was denied.  Keys are written once, each
// with its own value, so that every response, also of a read, can be checked on its own.
// KVS_SIM_SEED=n runs that seed alone; KVS_SIM_SEEDS=n that many.
#include <cstdlib>

#include "sim_testing.hpp"
#include "support/sanitizer.hpp"

namespace kvstore::sim::random_test {
namespace {

uint64_t number_from(const char* variable, uint64_t fallback) {
  const char* text = std::getenv(variable);
  return text == nullptr ? fallback : std::strtoull(text, nullptr, 10);
}

// One run, fully determined by its seed.
class Run {
 public:
  explicit Run(uint64_t seed) : cluster_(seed) {}

  // Returns the number of acknowledged writes.
  size_t run() {
    set_up();
    for (int step = 0; step < 120; ++step) {
      disturb();
      for (uint64_t i = cluster_.world.below(4); i > 0; --i) use();
      cluster_.run_for(cluster_.world.between(kMs, 150 * kMs));
    }
    heal();
    return verify_history();
  }

 private:
  void set_up() {
    for (size_t i = 0; i < 3; ++i) {
      cluster_.add_node();
      node::Options& options = cluster_[i].config.options;
      options.trailing_entries = cluster_.world.below(40);
      options.sync_interval_ms = cluster_.world.between(50, 1'000);
      options.raft.inflight_messages_max = 1 + static_cast<uint32_t>(cluster_.world.below(16));
      options.raft.entry_cache_bytes = cluster_.world.chance(50) ? 1'000 : 64 << 20;
      options.raft.apply_bytes_max = cluster_.world.chance(50) ? 500 : 32 << 20;
    }
    REQUIRE(cluster_.form(3));
    NetworkFaults& faults = cluster_.network.faults;
    faults.delay_max_us = cluster_.world.between(kMs, 40 * kMs);
    faults.drop_percent = cluster_.world.chance(50) ? cluster_.world.below(5) : 0;
    if (cluster_.world.chance(30)) faults.lane_bytes_max = cluster_.world.between(200, 4'000);
    for (size_t i = 0; i < 3; ++i) {
      cluster_[i].disk_faults.write_max_us = cluster_.world.between(kMs, 30 * kMs);
      cluster_[i].disk_faults.apply_max_us = cluster_.world.between(kMs, 30 * kMs);
      cluster_[i].disk_faults.sync_max_us = cluster_.world.between(kMs, 100 * kMs);
    }
  }

  void disturb() {
    size_t i = cluster_.world.below(cluster_.size());
    SimNode& node = cluster_[i];
    uint64_t dice = cluster_.world.below(100);
    if (dice < 5 && node.running()) {
      node.crash(cluster_.world.chance(50) ? SimNode::Crash::kPower : SimNode::Crash::kProcess);
    } else if (dice < 20 && !node.running()) {
      node.start();
    } else if (dice < 24) {
      cluster_.isolate(i);
    } else if (dice < 27) {
      cluster_.network.cut_one_way(node.address(),
                                   cluster_[cluster_.world.below(cluster_.size())].address());
    } else if (dice < 35) {
      cluster_.network.heal();
    } else if (dice < 38) {
      cluster_.network.break_some_link();
    } else if (dice < 40 && node.running()) {
      controls_.push_back(cluster_.control(i, "cluster.transfer",
                                           R"({"node_id":"n)" + std::to_string(1 + i) + R"("})"));
    } else if (dice < 41 && node.running()) {
      node.shut_down(500 * kMs);
    }
  }

  void use() {
    size_t i = cluster_.world.below(cluster_.size());
    if (!cluster_[i].running()) return;
    uint64_t timeout_ms = cluster_.world.between(200, 3'000);
    if (cluster_.world.chance(60)) {
      std::string number = std::to_string(writes_.size());
      writes_.push_back(cluster_.put(i, "k" + number, number, timeout_ms));
      return;
    }
    // A read must see every write acknowledged before it began.
    if (writes_.empty()) return;
    const WritePtr& write = writes_[cluster_.world.below(writes_.size())];
    bool known = write->outcome && write->outcome->code == Code::kOk;
    reads_.push_back({cluster_.get(i, write->key, timeout_ms), known ? write->value : ""});
  }

  void heal() {
    cluster_.network.heal();
    cluster_.network.faults = {};
    for (size_t i = 0; i < cluster_.size(); ++i) {
      cluster_[i].disk_faults = {};
      if (!cluster_[i].running()) cluster_[i].start();
    }
    REQUIRE(
        cluster_.run_until([&] { return all_answered() && cluster_.converged(); }, 120 * kSecond));
    // Retry, because a response may still be lost while a connection is re-established.
    bool served = false;
    for (int i = 0; i < 5 && !served; ++i) {
      served = cluster_.wait(cluster_.put(0, "last", "1")) == Code::kOk;
    }
    REQUIRE(served);
    REQUIRE(cluster_.run_until([&] { return cluster_.converged(); }));
  }

  bool all_answered() {
    for (const WritePtr& write : writes_) {
      if (!write->outcome) return false;
    }
    for (const auto& [read, expected] : reads_) {
      if (!read->outcome) return false;
    }
    return true;
  }

  size_t verify_history() {
    REQUIRE(cluster_.states_agree());
    size_t done = 0;
    for (const WritePtr& write : writes_) {
      CAPTURE(write->key);
      const node::ProposalOutcome& outcome = *write->outcome;
      bool ok = outcome.code == Code::kOk;
      CHECK(ok == (outcome.committed == node::Committed::kYes));
      for (size_t i = 0; i < cluster_.size(); ++i) {
        std::optional<std::string> value = cluster_[i].local_value(write->key);
        if (ok) CHECK(value.value_or("(lost)") == write->value);
        if (ok) CHECK(cluster_[i].local_revision(write->key) == outcome.result.revision);
        if (outcome.committed == node::Committed::kNo) CHECK_FALSE(value.has_value());
      }
      if (ok) ++done;
    }
    for (const auto& [read, expected] : reads_) {
      if (read->outcome->code != Code::kOk || expected.empty()) continue;
      CAPTURE(read->key);
      CHECK(read->value.value_or("(stale)") == expected);
    }
    return done;
  }

  SimCluster cluster_;
  std::vector<WritePtr> writes_;
  std::vector<std::pair<ReadCallPtr, std::string>> reads_;
  std::vector<ControlCallPtr> controls_;
};

TEST_CASE("random faults lose nothing that was acknowledged") {
  uint64_t only = number_from("KVS_SIM_SEED", 0);
  uint64_t first = only != 0 ? only : 1;
  uint64_t count =
      only != 0 ? 1 : number_from("KVS_SIM_SEEDS", 300 / kvstore::test::kRoundsDivisor);
  size_t done = 0;
  for (uint64_t seed = first; seed < first + count; ++seed) {
    INFO("KVS_SIM_SEED=" << seed);
    done += Run(seed).run();
  }
  // Some runs have too many faults to make progress, but most do not.
  if (only == 0) CHECK(done > 10 * count);
}

}  // namespace
}  // namespace kvstore::sim::random_test
