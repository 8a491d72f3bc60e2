// A cluster with disk, network, clock and process fault injection, as far as the machine allows.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "faults/disk.hpp"
#include "faults/network.hpp"
#include "support/cluster.hpp"
#include "support/io_faults/io_faults.hpp"

namespace kvstore::test {

struct FaultClusterOptions {
  std::vector<std::string> engines;  // one node each
  bool network = true;
  uint64_t disk_bytes = 0;                          // 0: plain directories
  uint64_t disk_reserve_bytes = uint64_t{8} << 20;  // for loop disks
  Flags settings = {};                              // "--set" of every node
};

class FaultCluster {
 public:
  // Boots the nodes.
  FaultCluster(const std::string& case_name, const FaultClusterOptions& options);
  // Heals all faults. After a failure, copies the data from the disks next to the logs.
  ~FaultCluster();

  Cluster& cluster() { return cluster_; }
  bool has_network() const { return network_ != nullptr; }
  Network& network() { return *network_; }
  Node& node(size_t i) { return cluster_[i]; }
  size_t size() const { return faults_.size(); }
  size_t majority() const { return size() / 2 + 1; }
  IoFaults& io(size_t i) { return *faults_.at(i); }
  bool has_disks() const { return !disks_.empty(); }
  LoopDisk& disk(size_t i) { return *disks_.at(i); }

  size_t index_of(const Node& node);
  // Waits briefly for a node that reports being the leader.
  std::optional<size_t> find_leader();

  // Cuts the power of these nodes simultaneously. With `torn`, some unsynced pages reach the disks.
  void cut_power(const std::vector<size_t>& nodes, std::mt19937_64* torn = nullptr);
  void restore_power(const std::vector<size_t>& nodes);
  // Allows this node to exit, because its disk fails, until its next start.
  void allow_end(size_t i) { may_end_[i] = true; }
  // Ends all faults and starts stopped nodes. Fails the test if a node crashed or exited
  // unexpectedly.
  void heal();
  // Calls heal() and waits until every node has caught up.
  void settle();

 private:
  void start_again(size_t i);

  Cluster cluster_;
  std::vector<std::unique_ptr<IoFaults>> faults_;
  std::vector<std::unique_ptr<LoopDisk>> disks_;
  std::vector<bool> without_power_, may_end_;
  std::unique_ptr<Network> network_;
};

}  // namespace kvstore::test
