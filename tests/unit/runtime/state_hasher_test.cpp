// Goal: a node that replays many checkpoints still hashes the newest one.
// Method: applies checkpoints while the hash queue is blocked in the report of the first.
#include <semaphore>

#include <doctest/doctest.h>

#include "base/bounded_queue.hpp"
#include "kv/commands/command_codec.hpp"
#include "plugin_set.hpp"
#include "runtime/replica/apply_thread.hpp"

namespace kvstore::node::runtime {

TEST_CASE("the newest checkpoint replaces one that waits to be hashed") {
  plugin::StorageOptions options;
  options.data_dir = "unused";
  options.create = true;
  plugin::StateStore store = plugin::StateStore::open(test::plugins().state, test::runtime_host(),
                                                      options, {true, "memory"})
                                 .value();
  const auto machine = kv::StateMachine::open(&store, kv::kFeatureLevelMax).value();
  BoundedQueue<uint64_t> reported(SIZE_MAX, SIZE_MAX);
  std::counting_semaphore<> applied(0);
  std::counting_semaphore<> resume(0);
  ApplyThread::Callbacks callbacks;
  callbacks.applied = [&](const AppliedReport&) { applied.release(); };
  callbacks.advanced = [](uint64_t) {};
  callbacks.hashed = [&](uint64_t index, const Result<kv::StateHash>& hash) {
    reported.push_unbounded(hash ? index : 0);
    resume.acquire();
  };
  Services services{ReplicaOptions()};
  RepairTools repair("unused", nullptr, &store, machine.get(), &services, nullptr, [](auto) {});
  ApplyThread thread(&store, machine.get(), &repair, &services.pool, callbacks);
  thread.start();
  const auto add = [&](uint64_t index) {
    const SharedBytes checkpoint(kv::encode_command(kv::Checkpoint{}));
    const raft::Entry entry{{{1}, {index}}, raft::EntryKind::kCommand, 0, checkpoint};
    thread.apply({{entry}, {}});
    applied.acquire();
    CHECK(machine->applied_index() == index);
  };
  std::vector<uint64_t> indexes;
  add(1);
  CHECK(reported.drain(&indexes));
  for (uint64_t index = 2; index <= 4; ++index) add(index);
  resume.release(4);
  CHECK(reported.drain(&indexes));
  CHECK(indexes == std::vector<uint64_t>{4});
}

}  // namespace kvstore::node::runtime
