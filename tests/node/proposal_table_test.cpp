// Goal: a proposal in the log completes exactly once, and reports failure only when that is
// certain.
// Method: entries are committed, displaced, truncated, expired and skipped by snapshots.
#include "node/requests/proposal_table.hpp"

#include "table_testing.hpp"

namespace kvstore::node::proposal_table_test {
namespace {

raft::LogId at(uint64_t term, uint64_t index) {
  return {{term}, {index}};
}

TEST_CASE("a committed entry returns its proposal") {
  Ends ends;
  ProposalTable table;
  table.add(at(1, 5), make_proposal(&ends, 100));
  table.add(at(1, 6), make_proposal(&ends, 100));
  CHECK(table.commit(at(1, 4)) == nullptr);
  CommittedPtr first = table.commit(at(1, 5));
  REQUIRE(first != nullptr);
  CHECK(table.size() == 2);
  CHECK(ends.proposals.empty());
  first->finish({Code::kOk, "", Committed::kYes, at(1, 5), {}});
  table.on_applied({5});
  CHECK(table.size() == 1);
  REQUIRE(ends.proposals.size() == 1);
  CHECK(ends.proposals[0].committed == Committed::kYes);
}

TEST_CASE("a committed write that is not applied in time ends as unknown, once") {
  Ends ends;
  ProposalTable table;
  table.add(at(1, 5), make_proposal(&ends, 100));
  CommittedPtr committed = table.commit(at(1, 5));
  table.expire(99);
  CHECK(ends.proposals.empty());
  table.expire(100);
  REQUIRE(ends.proposals.size() == 1);
  CHECK(ends.proposals[0].code == Code::kIndeterminate);
  CHECK(ends.proposals[0].committed == Committed::kUnknown);
  committed->finish({Code::kOk, "", Committed::kYes, at(1, 5), {}});
  table.expire(200);
  CHECK(ends.proposals.size() == 1);
  table.on_applied({5});
  CHECK(table.size() == 0);
}

TEST_CASE("an entry of another term in its place is a definite failure") {
  Ends ends;
  ProposalTable table;
  table.add(at(1, 5), make_proposal(&ends, 100));
  CHECK(table.commit(at(2, 5)) == nullptr);
  REQUIRE(ends.proposals.size() == 1);
  CHECK(ends.proposals[0].code == Code::kNotLeader);
  CHECK(ends.proposals[0].committed == Committed::kNo);
}

TEST_CASE("a proposal overwritten by a new local entry is unknown") {
  Ends ends;
  ProposalTable table;
  table.add(at(1, 5), make_proposal(&ends, 100));
  table.add(at(1, 6), make_proposal(&ends, 100));
  table.add(at(3, 5), make_proposal(&ends, 100));
  REQUIRE(ends.proposals.size() == 2);
  for (const ProposalOutcome& o : ends.proposals) {
    CHECK(o.code == Code::kIndeterminate);
    CHECK(o.committed == Committed::kUnknown);
  }
  CHECK(table.size() == 1);
}

TEST_CASE("proposals that a snapshot may cover are unknown") {
  Ends ends;
  ProposalTable table;
  table.add(at(1, 5), make_proposal(&ends, 100));
  table.add(at(1, 6), make_proposal(&ends, 100));
  table.fail_up_to({5});
  REQUIRE(ends.proposals.size() == 1);
  CHECK(ends.proposals[0].committed == Committed::kUnknown);
  CHECK(table.size() == 1);
}

TEST_CASE("expired proposals end as unknown, once, and are ignored when they commit") {
  Ends ends;
  ProposalTable table;
  table.add(at(1, 5), make_proposal(&ends, 100));
  table.add(at(1, 6), make_proposal(&ends, 200));
  table.expire(99);
  CHECK(ends.proposals.empty());
  table.expire(100);
  REQUIRE(ends.proposals.size() == 1);
  CHECK(ends.proposals[0].code == Code::kIndeterminate);
  table.expire(150);
  CHECK(ends.proposals.size() == 1);
  CHECK(table.commit(at(1, 5)) == nullptr);
  table.expire(200);
  CHECK(ends.proposals.size() == 2);
  CHECK(table.commit(at(2, 6)) == nullptr);
  CHECK(ends.proposals.size() == 2);
}

TEST_CASE("a proposal that expires before it reaches the log definitely fails") {
  Ends ends;
  std::vector<ProposalPtr> proposals;
  for (uint64_t deadline_ms : {100u, 50u, 99u}) {
    proposals.push_back(make_proposal(&ends, deadline_ms));
  }
  fail_expired(&proposals, 99);
  REQUIRE(proposals.size() == 1);
  CHECK(proposals[0]->deadline_ms == 100);
  REQUIRE(ends.proposals.size() == 2);
  for (const ProposalOutcome& o : ends.proposals) {
    CHECK(o.code == Code::kTimeout);
    CHECK(o.committed == Committed::kNo);
  }
  fail_expired(&proposals, 100);
  CHECK(ends.proposals.size() == 3);
}

TEST_CASE("shutting the table down ends its proposals as unknown") {
  Ends ends;
  {
    ProposalTable table;
    table.add(at(1, 5), make_proposal(&ends, 100));
  }
  REQUIRE(ends.proposals.size() == 1);
  CHECK(ends.proposals[0].committed == Committed::kUnknown);
}

}  // namespace
}  // namespace kvstore::node::proposal_table_test
