// Goal: a lease expires soon after its TTL and never before. A keep-alive renews it unless it may
// already be ending.
// Method: feed the table times and changes step by step, and compare random lifetimes with a simple
// model.
#include "node/leases/lease_clock.hpp"

#include <map>
#include <random>

#include <doctest/doctest.h>

#include "kv/records/lease_records.hpp"

namespace kvstore::node::lease_clock_test {
namespace {

constexpr uint64_t kTtlMs = 1000;

kv::LeaseChange granted(uint64_t id, uint64_t generation, uint64_t ttl_ms = kTtlMs) {
  return {id, generation, ttl_ms, false};
}
kv::LeaseChange gone(uint64_t id) {
  return {id, 0, 0, false};
}

struct Fixture {
  LeaseClock clock{500};
  uint64_t now_ms = 5000;

  Fixture() {
    clock.advance(now_ms);
    clock.begin_leading();
  }
  void apply(std::vector<kv::LeaseChange> changes, bool reset = false) {
    clock.apply({reset, std::move(changes)});
  }
  // Advances time tick by tick.
  void pass(uint64_t ms) {
    while (ms > 0) {
      const uint64_t step = std::min<uint64_t>(ms, 100);
      clock.advance(now_ms += step);
      ms -= step;
    }
  }
  std::vector<kv::LeaseRef> due() { return clock.take_due(100); }
};

TEST_CASE("a lease is due after its time and not before") {
  Fixture f;
  f.apply({granted(7, 3)});
  f.pass(kTtlMs);
  CHECK(f.due().empty());
  f.pass(1);  // times are truncated to milliseconds
  CHECK(f.due() == std::vector<kv::LeaseRef>{{7, 3}});
  CHECK(f.due().empty());  // reported only once
}

TEST_CASE("TTLs of keys are counted separately") {
  Fixture f;
  const uint64_t own = kv::private_lease_id(5, 0), other = kv::private_lease_id(5, 1);
  f.apply({granted(7, 3), granted(own, 5), granted(other, 5)});
  f.apply({granted(own, 5)});
  CHECK(f.clock.size() == 3);
  CHECK(f.clock.own_count() == 2);
  f.apply({gone(other), gone(other), gone(8)});
  CHECK(f.clock.own_count() == 1);
  f.apply({granted(own, 5), granted(8, 6)}, true);
  CHECK(f.clock.size() == 2);
  CHECK(f.clock.own_count() == 1);
  f.apply({gone(own), gone(8)});
  CHECK(f.clock.own_count() == 0);
}

TEST_CASE("only leases that time out are counted as expired") {
  Fixture f;
  f.apply({granted(7, 3), granted(8, 4), granted(9, 5, 5 * kTtlMs), granted(10, 6, 5 * kTtlMs)});
  f.pass(kTtlMs + 1);
  CHECK(f.due().size() == 2);
  f.clock.end_not_proposed({{8, 4}});
  CHECK(f.clock.renew(8));
  f.apply({{7, 3, kTtlMs, true}});  // the first chunk
  CHECK(f.due().size() == 1);
  CHECK(f.clock.ended() == 0);
  f.apply({gone(7), gone(7)});
  CHECK(f.clock.ended() == 1);
  f.apply({gone(8)});                   // deleted
  f.apply({{9, 5, 5 * kTtlMs, true}});  // revoked in chunks
  CHECK(f.due().size() == 1);
  f.apply({gone(9), gone(10)});
  CHECK(f.clock.ended() == 1);
}

TEST_CASE("a lease that is being revoked is not due") {
  Fixture f;
  f.apply({granted(7, 3)});
  f.clock.hold(7);
  f.clock.hold(7);
  f.apply({{7, 3, kTtlMs, true}});
  CHECK(f.due().empty());
  f.clock.release(7);
  f.pass(kTtlMs + 1);
  CHECK(f.due().empty());
  f.clock.release(7);
  CHECK(f.due() == std::vector<kv::LeaseRef>{{7, 3}});
  f.clock.release(7);
  f.clock.hold(8);
  f.apply({granted(8, 4)});
  f.clock.release(8);
  f.pass(kTtlMs + 1);
  CHECK(f.due() == std::vector<kv::LeaseRef>{{8, 4}});
}

TEST_CASE("a keep-alive restores the full TTL") {
  Fixture f;
  f.apply({granted(7, 3)});
  f.pass(900);
  CHECK(f.clock.find(7)->remaining_ms == 101);
  CHECK(f.clock.renew(7));
  CHECK(f.clock.find(7)->remaining_ms == kTtlMs);
  f.pass(kTtlMs);
  CHECK(f.due().empty());
  f.pass(1);
  CHECK(f.due().size() == 1);
  CHECK_FALSE(f.clock.renew(8));
}

TEST_CASE("a lease whose end is in flight is not kept alive, unless no log has the command") {
  Fixture f;
  f.apply({granted(7, 3)});
  f.pass(kTtlMs + 1);
  const std::vector<kv::LeaseRef> due = f.due();
  CHECK_FALSE(f.clock.renew(7));
  CHECK(f.clock.find(7)->ends);
  SUBCASE("refused") {
    f.clock.end_not_proposed(due);
    CHECK(f.clock.renew(7));
    f.pass(kTtlMs + 1);
    CHECK(f.due() == due);
  }
  SUBCASE("refused, with no keep-alive") {
    f.clock.end_not_proposed(due);
    CHECK(f.due() == due);
  }
  SUBCASE("refused for an earlier lease of the same id") {
    f.apply({gone(7), granted(7, 9)});
    f.clock.end_not_proposed(due);
    CHECK(f.due().empty());
    CHECK(f.clock.renew(7));
  }
  SUBCASE("reloading all leases does not revive it") {
    f.apply({granted(7, 3)}, true);
    CHECK_FALSE(f.clock.renew(7));
  }
}

TEST_CASE("granting a lease again restarts its TTL") {
  Fixture f;
  f.apply({granted(7, 3)});
  f.pass(900);
  f.apply({gone(7), granted(7, 9)});
  f.pass(kTtlMs);
  CHECK(f.due().empty());
  f.pass(1);
  CHECK(f.due() == std::vector<kv::LeaseRef>{{7, 9}});
}

TEST_CASE("a new leader resets every TTL and retries each revocation") {
  Fixture f;
  f.apply({granted(7, 3), granted(8, 4, 10 * kTtlMs)});
  f.pass(5000);
  CHECK(f.due().size() == 1);
  f.clock.begin_leading();
  CHECK(f.clock.find(7)->remaining_ms == kTtlMs);
  CHECK(f.clock.find(8)->remaining_ms == 10 * kTtlMs);
  CHECK(f.clock.renew(7));
  f.pass(kTtlMs);
  CHECK(f.due().empty());
  f.pass(1);
  CHECK(f.due() == std::vector<kv::LeaseRef>{{7, 3}});
}

TEST_CASE("a lease with keys left is due again as soon as a piece is gone") {
  Fixture f;
  f.apply({granted(7, 3)});
  f.apply({{7, 3, kTtlMs, true}});
  CHECK_FALSE(f.clock.renew(7));
  CHECK(f.due() == std::vector<kv::LeaseRef>{{7, 3}});
  CHECK(f.due().empty());
  f.apply({{7, 3, kTtlMs, true}});
  CHECK(f.due().size() == 1);
  f.apply({gone(7)});
  CHECK(f.due().empty());
  CHECK(f.clock.size() == 0);
}

TEST_CASE("a paused node does not expire every lease when it resumes") {
  Fixture f;
  f.apply({granted(7, 3, 60'000)});
  f.clock.advance(f.now_ms += 3'600'000);
  CHECK(f.due().empty());
  CHECK(f.clock.find(7)->remaining_ms >= 60'000 - 500);
  f.clock.advance(f.now_ms - 1000);  // a backward step is ignored
  f.pass(60'000);
  CHECK(f.due().size() == 1);
}

TEST_CASE("the number of due leases returned is limited") {
  Fixture f;
  for (uint64_t id = 1; id <= 10; ++id) f.apply({granted(id, id)});
  f.pass(kTtlMs + 1);
  CHECK(f.clock.take_due(4).size() == 4);
  CHECK(f.clock.take_due(4).size() == 4);
  CHECK(f.clock.take_due(4).size() == 2);
}

TEST_CASE("lists are pages of granted leases in order") {
  Fixture f;
  f.apply({granted(9, 1), granted(7, 2), granted(kv::private_lease_id(5, 0), 5)});
  std::vector<LeaseClock::Lease> page = f.clock.list(0, 10);
  REQUIRE(page.size() == 2);
  CHECK(page[0].id == 7);
  CHECK(page[1].id == 9);
  page = f.clock.list(7, 1);
  REQUIRE(page.size() == 1);
  CHECK(page[0].id == 9);
  CHECK(f.clock.list(9, 10).empty());
}

TEST_CASE("leases with random lifetimes expire on time") {
  std::mt19937_64 random(5);
  const auto below = [&random](uint64_t n) { return random() % n; };
  Fixture f;
  std::map<uint64_t, std::pair<uint64_t, uint64_t>> ends;  // by id: expiry time and TTL
  uint64_t ended = 0;
  for (uint64_t turn = 1; turn <= 20'000; ++turn) {
    const uint64_t id = 1 + below(50);
    if (ends.count(id) == 0) {
      const uint64_t ttl_ms = 100 + below(2000);
      f.apply({granted(id, turn, ttl_ms)});
      ends[id] = {f.now_ms + ttl_ms, ttl_ms};
    } else if (below(3) == 0) {
      f.apply({gone(id)});
      ends.erase(id);
    } else {
      REQUIRE(f.clock.renew(id));
      ends[id].first = f.now_ms + ends[id].second;
    }
    f.pass(1 + below(20));
    for (const kv::LeaseRef& lease : f.due()) {
      REQUIRE(ends.count(lease.id) == 1);
      CHECK(f.now_ms > ends[lease.id].first);
      ends.erase(lease.id);
      f.apply({gone(lease.id)});
      ++ended;
    }
    for (const auto& [living, end] : ends) CHECK(f.now_ms <= end.first + 1);
  }
  CHECK(ended > 500);
}

}  // namespace
}  // namespace kvstore::node::lease_clock_test
