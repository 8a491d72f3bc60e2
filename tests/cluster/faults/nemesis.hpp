// Injects random faults, one or two at a time, and heals them. The seed determines their kind,
// target, duration and order.
#pragma once

#include <functional>
#include <iosfwd>
#include <map>
#include <random>
#include <string>
#include <vector>

#include "faults/fault_cluster.hpp"
#include "faults/roster.hpp"
#include "faults/workload.hpp"

namespace kvstore::test {

struct NemesisOptions {
  uint64_t seed = 1;
  // Fault names from Nemesis::names(). Empty means all that the cluster supports.
  std::vector<std::string> faults = {};
  std::chrono::milliseconds hold_min{300}, hold_max{4000};
  std::chrono::milliseconds rest_min{500}, rest_max{3000};
  std::ostream* diary = nullptr;  // one line per event
};

class Nemesis {
 public:
  Nemesis(FaultCluster& cluster, Workload& workload, const NemesisOptions& options);

  // Returns the faults that this cluster supports.
  std::vector<std::string> names() const;
  // Injects and heals faults for `time`. On return the cluster is healed and every node votes.
  void run_for(std::chrono::milliseconds time);
  // Runs one round with all the named faults at once.
  void round(const std::vector<std::string>& faults);

  // Makes every node a voter again. Requires a healed cluster.
  void restore_members() { roster_.restore(); }

  // How often each fault was injected.
  const std::map<std::string, uint64_t>& injected() const { return injected_; }
  // Intervals in which writes are unavailable by design: no majority of healthy, connected nodes,
  // or a full disk.
  const std::vector<Interval>& outages() const { return outages_; }

 private:
  struct Fault {
    // Injects the fault and returns its description. Records unavailable nodes in harmed_.
    std::function<std::string()> inject;
    bool possible;
  };

  void define_process_faults();
  void define_partitions();
  void define_bad_links();
  void define_disk_faults();
  void define_clock_faults();
  void define_membership_changes();
  void note(const std::string& text);
  void mend();
  bool is_outage() const { return refuses_writes_ || !roster_.has_majority(harmed_); }
  uint64_t failures_of(size_t i);

  std::chrono::milliseconds between(std::chrono::milliseconds min, std::chrono::milliseconds max);
  void aim_at_stores(size_t i);
  size_t any_node() { return random_() % cluster_.size(); }
  // The leader half of the time, another node otherwise.
  size_t favoured_node();
  // Picks one node, a minority, a majority or all nodes.
  std::vector<size_t> some_nodes();
  std::string once(const std::function<std::string()>& inject);
  // Marks the nodes as unavailable. Returns false if one of them already has a fault.
  bool harm(const std::vector<size_t>& nodes);
  std::string list(const std::vector<size_t>& nodes);
  std::string on_one(const std::string& what, const std::function<void(size_t)>& action);

  FaultCluster& cluster_;
  Roster roster_;
  Workload& workload_;
  const NemesisOptions options_;
  std::mt19937_64 random_;
  std::map<std::string, Fault> faults_;
  std::map<std::string, uint64_t> injected_;
  std::vector<Interval> outages_;
  std::set<size_t> harmed_;
  bool network_harmed_ = false, refuses_writes_ = false;
  std::vector<uint64_t> failures_;  // disk failures seen so far, per node
};

}  // namespace kvstore::test
