// Goal: from kSharesLevel, one user can neither take all leases nor displace the results of others.
// Method: users fill the limits of a state machine on a memory store.
#include "kv_testing.hpp"
#include "support/sample_rules.hpp"

namespace kvstore::kv::test::shares_test {
namespace {

using namespace kvstore::test;

struct Shared : Machine {
  uint64_t last_id = 0;

  Shared(uint32_t level, const Limits& all, auth::Mode mode = auth::Mode::kOn) : Machine(all) {
    apply(RaiseLevel{level});
    REQUIRE(apply(sample_rules(mode)).code == Code::kOk);
  }

  CommandResult as(uint64_t user, const Command& command) {
    std::string bytes = encode_command(command, {user});
    stamp_time(&bytes, time_ms);
    const LogEntry entry{1, ++index, LogEntry::Kind::kCommand, bytes};
    std::vector<CommandResult> results;
    REQUIRE(machine->apply({&entry, 1}, &results).ok());
    return results[0];
  }
  // Creates leases, or keys with a TTL, until one is refused.  Returns their number.
  uint64_t fill(uint64_t user, bool with_keys = false) {
    for (uint64_t count = 0;; ++count) {
      const CommandResult result =
          with_keys ? as(user, txn({put_ttl("app/" + std::to_string(++last_id), "", 1'000)}))
                    : as(user, LeaseGrant{++last_id, 1'000});
      if (result.code == Code::kOk) continue;
      CHECK(result.reason == Reason::kTooManyLeases);
      return count;
    }
  }
  CommandResult once(uint64_t user, const std::string& id, uint64_t revision = 0) {
    Txn write = txn({put("app/a", "")});
    write.request = RequestId{"", id, {1, 0}, revision};
    return as(user, write);
  }
  void flood(uint64_t user, int count) {
    while (count-- != 0) REQUIRE(once(user, std::to_string(++last_id)).code == Code::kOk);
  }
  size_t stored(Bytes prefix) {
    const MemoryData data = store.data();
    const auto matches = [prefix](const auto& pair) { return pair.first.starts_with(prefix); };
    return static_cast<size_t>(std::ranges::count_if(data.tables.at(kTableSystem), matches));
  }
};

Limits low_limits() {
  Limits limits = with({.records_max = 10, .keep_ms = 1'000});
  limits.leases_max = 800;
  return limits;
}

TEST_CASE("shares: a user gets 7/8 of the leases, and each further user half of the rest") {
  for (const bool with_keys : {false, true}) {
    Shared m(kSharesLevel, low_limits());
    CHECK(m.fill(kAlice, with_keys) == 700);
    CHECK(m.fill(kBob, with_keys) == 50);
    m.reopen();
    CHECK(m.fill(kAlice) + m.fill(kBob, true) == 0);
    // Renewing a TTL needs no room, and a removal makes room.
    CHECK((m.as(kAlice, txn({put_ttl("app/1", "", 1'000)})).code == Code::kOk) == with_keys);
    m.as(kBob, with_keys ? Command(txn({del("app/702")})) : LeaseEnd{{{702, 0}}});
    CHECK(m.fill(kBob) == 1);
    CHECK(m.fill(kRootUser) == 50);
  }
}

TEST_CASE("shares: a user who cannot write gets few leases") {
  CHECK(Shared(kSharesLevel, {}).fill(kOlga) == 973);
}

TEST_CASE("shares: there are none below their level, or while auth is not on") {
  for (const auto& [level, mode] : {std::pair(kSharesLevel - 1, auth::Mode::kOn),
                                    std::pair(kSharesLevel, auth::Mode::kObserve)}) {
    Shared m(level, low_limits(), mode);
    CHECK(m.fill(kAlice, true) == 800);
    CHECK(decode_lease(m.store.data().tables[kTableSystem].lower_bound("lease/")->second)->owner ==
          0);
    m.once(kBob, "first");
    m.flood(kAlice, 10);
    CHECK(m.stored(kUserDroppedPrefix) == 0);
    CHECK_FALSE(m.once(kBob, "first").replayed);
  }
}

TEST_CASE("shares: a flood of request ids displaces only the sender's own results") {
  Shared m(kSharesLevel, low_limits());
  const uint64_t known = m.machine->revision();
  m.once(kBob, "first", known);
  m.once(kAlice, "first", known);
  m.flood(kAlice, 30);
  m.reopen();
  CHECK(m.stored(kRequestPrefix) == 10);
  CHECK(m.once(kAlice, "first", known).code == Code::kCompacted);
  CHECK(m.once(kBob, "first", known).replayed);
  CHECK(m.once(kRootUser, "new", known).code == Code::kOk);
  CHECK(m.once(kAlice, "new", m.machine->revision()).code == Code::kOk);

  // Expiry removes the rest, and the late retry is still refused.
  m.time_ms += 1'000;
  m.flood(kBob, 4);
  m.reopen();
  CHECK(m.stored(kRequestPrefix) == 4);
  CHECK(m.stored(kUserDroppedPrefix) == 0);
  CHECK(m.once(kAlice, "first", known).code == Code::kCompacted);
}

TEST_CASE("shares: a restart changes nothing about which results are dropped") {
  Limits limits = low_limits();
  for (const uint64_t records_max : {2u, 3u, 10u}) {
    limits.requests.records_max = records_max;
    Shared steady(kSharesLevel, limits), restarted(kSharesLevel, limits);
    uint64_t random = records_max;
    for (int i = 0; i < 500; ++i) {
      random = random * 6364136223846793005u + 1442695040888963407u;
      const uint64_t user = kRootUser + (random >> 40) % 3;
      const std::string id = std::to_string((random >> 50) % 20);
      restarted.time_ms = steady.time_ms += (random >> 30) % 16 == 0 ? 600 : 0;
      restarted.reopen();
      const uint64_t known = steady.machine->revision() - (random >> 20) % 8 * (i > 20);
      REQUIRE((steady.once(user, id, known) == restarted.once(user, id, known)));
      REQUIRE(steady.stored(kRequestPrefix) <= records_max);
    }
    CHECK((steady.store.data().contents() == restarted.store.data().contents()));
  }
}

}  // namespace
}  // namespace kvstore::kv::test::shares_test
