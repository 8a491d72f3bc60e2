// Goal: health and status reports describe the node, even without a response from the leader.
// Method: the parts run on a PartFixture, without a Node.
#include "node/status/status_report.hpp"
#include "part_testing.hpp"

namespace kvstore::node::status_test {
namespace {

struct StatusFixture : PartFixture {
  ViewPublisher view{ctx, peers};
  Dialer dialer{ctx, peers};
  Formation formation{ctx, peers, dialer, view, {}, nullptr};
  ForeignClaim claim{ctx};
  Health health{ctx, peers, formation, claim, reserve};

  nlohmann::json health_status() {
    health.check(call());
    return response()["status"];
  }
};

TEST_CASE_FIXTURE(StatusFixture, "Health: a node without a cluster says how to add it") {
  formation.tick(ports.time_ms);
  CHECK(health_status() == "unavailable");
  CHECK(health.missing_leader().why.find("member add n1 h1:1") != std::string::npos);
}

TEST_CASE_FIXTURE(StatusFixture, "Health: a full disk degrades a node and a shutdown disables it") {
  lead();
  CHECK(health_status() == "ok");
  reserve.on_disk_space(1);
  CHECK(health_status() == "degraded");
  ctx.set_draining();
  CHECK(health_status() == "unavailable");
}

TEST_CASE_FIXTURE(StatusFixture, "StatusReport: a follower falls back to its own member list") {
  follow();
  peers.set_connected(kN2, true);
  MembershipManager manager;
  MemberChanges changes(ctx, peers, dialer, manager, forwarder);
  StatusReport status(ctx, peers, changes, reserve, health, forwarder);
  status.cluster_status(call());
  CHECK(ends.controls.empty());
  forwarder.expire(advance(500), "");
  nlohmann::json result = response();
  CHECK(result["source"] == "local");
  CHECK(result["members"].size() == 2);
}

}  // namespace
}  // namespace kvstore::node::status_test
