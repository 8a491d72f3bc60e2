// Goal: a read is served only at an index that was confirmed for it, and always ends.
// Method: read index requests are answered, lost, refused and late, in every order that matters.
#include "node/reads/read_table.hpp"

#include "table_testing.hpp"

namespace kvstore::node::read_table_test {
namespace {

raft::ReadResult answer(uint64_t token, uint64_t index) {
  return {token, Code::kOk, {index}};
}

TEST_CASE("a read waits for its response and then for the state") {
  Ends ends;
  ReadTable table;
  table.on_applied({5}, {1}, 50);
  table.add(make_read(&ends, 1'000), 50);
  CHECK(table.has_unasked());
  table.ask(1, 0);
  CHECK_FALSE(table.has_unasked());
  table.on_result(answer(1, 7), {1});
  table.on_applied({6}, {1}, 60);
  CHECK(ends.reads.empty());
  table.on_applied({7}, {1}, 70);
  REQUIRE(ends.reads.size() == 1);
  CHECK(ends.reads[0].code == Code::kOk);
  CHECK(ends.reads[0].at.index == raft::Index{7});
}

TEST_CASE("an applied index serves immediately, and one response serves all its reads") {
  Ends ends;
  ReadTable table;
  table.on_applied({5}, {1}, 50);
  table.add(make_read(&ends, 1'000), 50);
  table.add(make_read(&ends, 1'000), 50);
  table.ask(1, 0);
  table.add(make_read(&ends, 1'000), 50);  // arrived after the request
  table.on_result(answer(1, 5), {1});
  CHECK(ends.reads.size() == 2);
  CHECK(table.has_unasked());
  table.fail_all(Code::kClosed, "end");
  CHECK(ends.reads.size() == 3);
}

TEST_CASE("a rejected or lost read index request is retried with a new token") {
  Ends ends;
  ReadTable table;
  table.add(make_read(&ends, 1'000), 0);
  table.ask(1, 0);
  table.on_result({1, Code::kNotLeader, {}}, {1});
  CHECK(table.has_unasked());
  table.ask(2, 10);
  table.tick(100, 350, "");
  CHECK_FALSE(table.has_unasked());
  table.tick(360, 350, "");
  CHECK(table.has_unasked());
  table.ask(3, 360);
  CHECK(ends.reads.empty());
  table.on_result(answer(3, 0), {1});
  CHECK(ends.reads.size() == 1);
}

TEST_CASE("a response that takes longer than the retry interval still counts") {
  Ends ends;
  ReadTable table;
  table.add(make_read(&ends, 10'000), 0);
  uint64_t token = 0;
  for (uint64_t now_ms = 0; now_ms < 2'000; now_ms += 100) {
    table.tick(now_ms, 350, "");
    if (table.has_unasked()) table.ask(++token, now_ms);
  }
  REQUIRE(token > 2);
  table.add(make_read(&ends, 10'000), 0);  // arrived after every request
  table.on_result(answer(1, 0), {1});
  CHECK(ends.reads.size() == 1);
  table.on_result(answer(token, 0), {1});
  CHECK(ends.reads.size() == 1);
  CHECK(table.has_unasked());
  table.fail_all(Code::kClosed, "end");
}

TEST_CASE("reads end at their deadlines wherever they wait") {
  Ends ends;
  ReadTable table;
  table.add(make_read(&ends, 100), 0);
  table.ask(1, 0);
  table.on_result(answer(1, 9), {1});                           // waits for the state
  table.add(make_read(&ends, 100, 7, Consistency::kStale), 0);  // waits for a revision
  table.add(make_read(&ends, 100), 0);
  table.ask(2, 0);                      // waits for a response
  table.add(make_read(&ends, 100), 0);  // waits for a leader
  table.tick(99, 350, "no leader");
  CHECK(ends.reads.empty());
  table.tick(100, 350, "no leader");
  REQUIRE(ends.reads.size() == 4);
  int timeouts = 0;
  for (const ReadOutcome& o : ends.reads) {
    CHECK((o.code == Code::kTimeout || o.code == Code::kUnreachable));
    if (o.code == Code::kTimeout) ++timeouts;
  }
  CHECK(timeouts == 2);
  table.on_applied({9}, {1}, 9);
  table.on_result(answer(2, 0), {1});
  CHECK(ends.reads.size() == 4);
}

TEST_CASE("local and confirmed reads wait for min_revision") {
  Ends ends;
  ReadTable table;
  table.on_applied({5}, {1}, 50);
  table.add(make_read(&ends, 1'000, 50, Consistency::kStale), 50);
  CHECK(ends.reads.size() == 1);
  table.add(make_read(&ends, 1'000, 52, Consistency::kStale), 50);
  table.on_applied({6}, {1}, 51);
  CHECK(ends.reads.size() == 1);
  table.on_applied({7}, {1}, 53);
  CHECK(ends.reads.size() == 2);
  table.add(make_read(&ends, 1'000, 60), 53);
  table.ask(1, 0);
  table.on_result(answer(1, 7), {1});
  CHECK(ends.reads.size() == 2);
  table.tick(1'000, 350, "");
  REQUIRE(ends.reads.size() == 3);
  CHECK(ends.reads[2].code == Code::kTimeout);
  CHECK(ends.reads[2].reason == Reason::kRevisionNotReached);
}

TEST_CASE("a read that is confirmed already waits for its index alone") {
  Ends ends;
  ReadTable table(1);
  table.on_applied({5}, {1}, 50);
  table.add_confirmed(make_read(&ends, 1'000), {5}, {1});
  CHECK(ends.reads.size() == 1);
  table.add_confirmed(make_read(&ends, 1'000), {6}, {1});
  CHECK(ends.reads.size() == 1);
  CHECK_FALSE(table.has_unasked());
  table.on_applied({6}, {1}, 51);
  CHECK(ends.reads.size() == 2);
}

TEST_CASE("the number of reads that wait for a revision is limited") {
  Ends ends;
  ReadTable table(1);
  table.add(make_read(&ends, 1'000, 7, Consistency::kStale), 0);
  table.add(make_read(&ends, 1'000, 8, Consistency::kStale), 0);
  REQUIRE(ends.reads.size() == 1);
  CHECK(ends.reads[0].code == Code::kBusy);
  table.on_applied({1}, {1}, 7);
  CHECK(ends.reads.size() == 2);
}

}  // namespace
}  // namespace kvstore::node::read_table_test
