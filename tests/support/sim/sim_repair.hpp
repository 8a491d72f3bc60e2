// The RepairPort of a simulated node.  Damage is a set of pairs that only this class cannot read.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "node/ports.hpp"
#include "support/damaged_view.hpp"
#include "support/memory_store.hpp"

namespace kvstore::sim {

class SimNode;

class SimRepair final : public node::RepairPort {
 public:
  SimRepair(SimNode* node, test::PairNames* damaged) : node_(node), damaged_(damaged) {}

  // Call it just after the Checkpoint with this token was applied.
  void on_checkpoint(uint64_t token);

  void check() override;
  void expect_mend(uint64_t token, std::vector<node::RunFetcher> sources) override;
  bool cancel_mend() override;
  void keep_view(uint64_t /*token*/) override {}
  void read_run(uint64_t token, const node::RunRequest& request, node::RunCompletion done) override;
  void save(const std::string& /*damage*/, const std::string& /*problem*/) override {}

 private:
  using Request = std::tuple<size_t, uint32_t, std::string>;  // source, table and lower bound

  std::unique_ptr<kv::View> open_view();
  void continue_mend();
  void fetch(const Request& request, int attempts_left);

  SimNode* const node_;
  test::PairNames* const damaged_;
  std::map<uint64_t, std::unique_ptr<kv::View>> kept_;  // by token

  uint64_t expected_token_ = 0;
  std::vector<node::RunFetcher> sources_;
  std::unique_ptr<kv::View> own_;  // while a mend runs
  test::MemoryData right_;         // what it must produce
  std::map<Request, Result<kv::PairRun>> responses_;
};

}  // namespace kvstore::sim
