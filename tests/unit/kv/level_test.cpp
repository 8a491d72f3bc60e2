// Goal: revisions, compaction and leases follow etcd's rules from kEtcdLevel on, and not before.
// Method: a machine on a memory store, raised to the level by hand.
#include "kv/commands/validate.hpp"
#include "kv_testing.hpp"

namespace kvstore::kv::test::level_test {
namespace {

// Grants a lease and attaches `count` keys to it.
void fill_lease(Machine& m, uint64_t id, uint64_t count) {
  std::vector<Command> commands = {LeaseGrant{id, kLeaseTtlMsMax}};
  for (uint64_t i = 0; i < count; i++)
    commands.emplace_back(txn({put_leased(std::to_string(id) + "/" + std::to_string(i), "v", id)}));
  REQUIRE(m.apply(commands).back().code == Code::kOk);
}

TEST_CASE("an empty store gets revision 1, and a used one keeps its revision") {
  Machine empty, used;
  CHECK(empty.apply(RaiseLevel{kEtcdLevel - 1}).revision == 0);
  CHECK(empty.apply(RaiseLevel{kEtcdLevel}).revision == 1);
  empty.reopen();
  CHECK(empty.apply({put("k", "v")}).revision == 2);
  used.apply({put("k", "v")});
  CHECK(used.apply(RaiseLevel{kEtcdLevel}).revision == 1);
}

TEST_CASE("the changes of the compacted revision stay until a command discards them") {
  for (const Command& discard : {Command(Compact{3, 10}), Command(BumpRevision{3})}) {
    Machine m;
    m.apply(RaiseLevel{kEtcdLevel});
    for (const char* value : {"2", "3"}) m.apply({put("k", value)});
    CHECK(m.apply(Compact{3, 10, true}).ops[1].count == 0);
    CHECK(m.apply(Compact{2, 10}).ops[1].count == 3);
    m.reopen();
    CHECK(m.machine->oldest_watchable() == 3);
    CHECK(m.table_size(kTableChanges) == 1);
    CHECK_FALSE(m.machine->progress().removal_pending());
    m.apply(discard);
    m.apply(Compact{3, 10, true});
    CHECK(m.machine->oldest_watchable() == 4);
    CHECK(m.machine->progress().history_bytes == 0);
  }
}

TEST_CASE("a lease ends in one revision unless it alone exceeds the limit") {
  Machine m;
  m.apply(RaiseLevel{kEtcdLevel});
  fill_lease(m, 1, 2);
  fill_lease(m, kLeaseIdMax, kLeaseEndKeysMax);
  fill_lease(m, 3, kLeaseEndKeysMax + 1);
  m.reopen();
  const LeaseEnd end{{{1, 0}, {kLeaseIdMax, 0}, {3, 0}}};
  for (uint64_t count : {uint64_t{2}, kLeaseEndKeysMax, kLeaseEndKeysMax, uint64_t{1}}) {
    const CommandResult r = m.apply(end);
    CHECK(r.ops[0].count == count);
    CHECK(r.ops[0].more == (count != 1));
  }
  CHECK(m.table_size(kTableUser) == 0);
}

}  // namespace
}  // namespace kvstore::kv::test::level_test
