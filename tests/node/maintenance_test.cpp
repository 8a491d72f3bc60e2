// Goal: maintenance runs when it is due, one step at a time, and keeps what is still needed.
// Method: the parts run on a PartFixture, without a Node.
#include "node/maintenance/hash_comparer.hpp"
#include "node/maintenance/history_compactor.hpp"
#include "node/maintenance/log_compactor.hpp"
#include "node/maintenance/periodic_tasks.hpp"
#include "node/maintenance/snapshot_transfers.hpp"
#include "part_testing.hpp"

namespace kvstore::node::maintenance_test {
namespace {

TEST_CASE_FIXTURE(PartFixture, "LogCompactor: admin.snapshot waits for a sync that covers it") {
  lead();
  // The log is kept for n2 as long as it counts as active.
  while (ctx.raft().peers().front().recently_active) ctx.step(raft::Tick{});
  CompactionPolicy policy(100, 1 << 20);
  LogCompactor log(ctx, policy, reserve, held);
  log.maybe_sync_state(ports.time_ms);
  const raft::LogId earlier = ctx.raft().log().last();
  proposer.propose(proposal(kv::Checkpoint{}));
  commit();

  log.snapshot(call());
  CHECK(ports.syncs == 1);
  log.on_state_synced(earlier);
  CHECK(ports.syncs == 2);
  CHECK(ends.controls.empty());
  log.on_state_synced(ctx.raft().log().last());
  CHECK(outcome().code == Code::kOk);
  CHECK(ports.compacted == log.state_durable());
}

TEST_CASE_FIXTURE(PartFixture, "SnapshotTransfers: the sender waits until the install has ended") {
  CompactionPolicy policy(100, 1 << 20);
  SnapshotTransfers snapshots(ctx, policy);
  std::vector<Code> decisions;
  const auto decided = [&](const Status& status) { decisions.push_back(status.code()); };
  CHECK(snapshots.begin_install({kN2, {1}, {{{1}, {9}}, two_voters()}}, decided));
  CHECK(decisions.empty());
  CHECK_FALSE(ctx.is_empty());
  snapshots.finish_install({Code::kIo, "disk"});
  snapshots.finish_install({Code::kCancelled, "stopping"});
  CHECK(decisions == std::vector{Code::kIo});
  CHECK(ctx.counters().snapshots_installed == 0);
}

TEST_CASE_FIXTURE(PartFixture, "HistoryCompactor: one compaction is in flight at a time") {
  lead();
  report([](AppliedReport& applied) { applied.revision = applied.compacted_revision = 5; });
  HistoryCompactor history(ctx, peers, proposer, reserve);
  history.maybe_compact();
  history.maybe_compact();
  CHECK(uncommitted() == 1);
  commit();
  history.on_applied();
  CHECK(uncommitted() == 1);
}

TEST_CASE_FIXTURE(PartFixture, "HashComparer: a shutdown ends a comparison with a partial result") {
  lead();
  HashComparer hashes(ctx, proposer, forwarder);
  hashes.compare(call());
  hashes.compare(call());
  CHECK(outcome().code == Code::kBusy);
  commit();
  hashes.on_state_hash({.index = ctx.applied().index.value, .hash = 1});
  CHECK(ends.controls.empty());
  hashes.cancel_waits("shutting down");
  nlohmann::json result = response();
  CHECK(result["members"][0].contains("hash"));
  CHECK(result["members"][1]["error"] == "shutting down");
  CHECK(result["agree"].is_null());
}

TEST_CASE_FIXTURE(PartFixture, "PeriodicTasks: an upload is swept only once it is idle") {
  lead();
  report([](AppliedReport& applied) {
    applied.open_uploads = 1;
    applied.oldest_upload_ms = applied.newest_time_ms = 100;
  });
  PeriodicTasks tasks(ctx, proposer);
  tasks.maybe_sweep_uploads(advance(ctx.options().upload_idle_ms));
  CHECK(uncommitted() == 0);
  tasks.maybe_sweep_uploads(advance(10'000));
  CHECK(uncommitted() == 1);
}

}  // namespace
}  // namespace kvstore::node::maintenance_test
