// Goal: a read is served only when the local state is recent enough for it.
// Method: the parts run on a PartFixture, without a Node.
#include "node/reads/reads.hpp"

#include "node/raft_messages.hpp"
#include "part_testing.hpp"

namespace kvstore::node::reads_test {
namespace {

TEST_CASE_FIXTURE(PartFixture, "Reads: the reads of a turn share one read index request") {
  lead();
  Reads reads(ctx);
  reads.add(make_read(&ends, UINT64_MAX));
  reads.add(make_read(&ends, UINT64_MAX));
  reads.request_index();
  CHECK(ends.reads.empty());
  REQUIRE(ctx.output().reads.size() == 1);
  reads.on_index(ctx.output().reads.front());
  CHECK(ends.reads.size() == 2);
}

TEST_CASE_FIXTURE(PartFixture, "Reads: staleness counts from when the returned token was sent") {
  follow();
  Reads reads(ctx);
  const auto read_within = [&](uint64_t max_staleness_ms) {
    ReadPtr read = make_read(&ends, UINT64_MAX, 0, Consistency::kStale);
    read->max_staleness_ms = max_staleness_ms;
    reads.add(std::move(read));
    return std::exchange(ends.reads, {}).at(0).code;
  };
  CHECK(read_within(60'000) == Code::kUnreachable);

  raft::Message reply;
  reply.type = raft::MessageType::kHeartbeatReply;
  reads.on_sending(&reply);
  advance(100);
  raft::Message heartbeat = message_from_n2(raft::MessageType::kHeartbeat);
  heartbeat.token = reply.token;
  reads.on_received(heartbeat);
  reads.publish_local_reads();
  CHECK(read_within(100) == Code::kOk);
  CHECK(read_within(99) == Code::kUnreachable);

  CHECK(ports.local_reads.fresh_ms != 0);
  reads.stop_local_reads();
  CHECK(ports.local_reads.fresh_ms == 0);
}

TEST_CASE_FIXTURE(PartFixture, "RaftMessages: a heartbeat from the wrong sender is dropped") {
  Reads reads(ctx);
  RaftMessages messages(ctx, reads);
  messages.send({message_from_n2(raft::MessageType::kHeartbeat)});
  messages.receive({3}, ports.sent.at(0));
  CHECK(ctx.counters().messages_dropped == 1);
  CHECK(ctx.raft().leader() == raft::kNoNode);
  messages.receive(kN2, ports.sent.at(0));
  CHECK(ctx.raft().leader() == kN2);
}

}  // namespace
}  // namespace kvstore::node::reads_test
