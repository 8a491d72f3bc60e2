// Goal: a state is never considered fresher than a leader's heartbeat proves.
// Method: tokens come back early, late, twice, from before a restart, and before the state has
// caught up.
#include "node/reads/freshness.hpp"

#include <doctest/doctest.h>

namespace kvstore::node::freshness_test {
namespace {

constexpr uint64_t kBase = 1'000'000;

TEST_CASE("an echoed token counts from when it was issued, once the state catches up") {
  Freshness fresh(kBase, 500);
  CHECK(fresh.fresh_ms() == 0);
  const uint64_t token = fresh.token(600);
  fresh.on_applied({4});
  fresh.on_heartbeat_token(token, {5}, 900);
  CHECK(fresh.fresh_ms() == 0);
  fresh.on_applied({5});
  CHECK(fresh.fresh_ms() == 600);
  fresh.on_heartbeat_token(fresh.token(700), {5}, 1'000);
  CHECK(fresh.fresh_ms() == 700);
  fresh.on_heartbeat_token(token, {5}, 1'100);  // a late duplicate
  CHECK(fresh.fresh_ms() == 700);
}

TEST_CASE("missing tokens and tokens from before a restart are ignored") {
  Freshness fresh(kBase, 500);
  fresh.on_applied({9});
  for (uint64_t token : {uint64_t{0}, kBase - 1, fresh.token(2'001), UINT64_MAX}) {
    fresh.on_heartbeat_token(token, {1}, 2'000);
    CHECK(fresh.fresh_ms() == 0);
  }
  fresh.on_heartbeat_token(fresh.token(2'000), {1}, 2'000);
  CHECK(fresh.fresh_ms() == 2'000);
}

TEST_CASE("a node that lags remembers a bounded number of claims and catches up with them") {
  Freshness fresh(kBase, 0);
  for (uint64_t i = 1; i <= 1'000; ++i) fresh.on_heartbeat_token(fresh.token(i), {i}, 5'000);
  fresh.on_applied({10});
  CHECK(fresh.fresh_ms() == 10);
  fresh.on_applied({999});
  CHECK(fresh.fresh_ms() < 999);
  fresh.on_applied({1'000});
  CHECK(fresh.fresh_ms() == 1'000);
}

}  // namespace
}  // namespace kvstore::node::freshness_test
