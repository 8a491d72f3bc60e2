// Goal: the current members have peer metrics, however often members are replaced.
// Method: a fake host records the values of each series.
#include "runtime/peers/peer_metrics.hpp"

#include <cmath>

#include <doctest/doctest.h>
#include <fmt/format.h>

#include "unit/plugin/fake_host.hpp"

namespace kvstore::node::runtime::peer_metrics_test {

TEST_CASE("peer metrics follow the membership through many replacements") {
  test::FakeHost host;
  host.with_metrics = true;
  PeerMetrics metrics(plugin::host_metrics(host.raw()));
  const auto connected = [&](uint64_t id) {
    return host.observed(fmt::format(R"(kvstore_peer_connected{{peer="{:016x}"}})", id));
  };
  for (uint64_t id = 1; id <= 200; ++id) {
    metrics.set_connected({id}, true);
    CHECK(connected(id).empty());  // not a member yet
    metrics.update({{raft::NodeId{id}, PeerMetrics::Peer{"node"}}});
    REQUIRE(connected(id) == std::vector<double>{0, 1});
    if (id > 1) CHECK(std::isnan(connected(id - 1).back()));
  }
}

}  // namespace kvstore::node::runtime::peer_metrics_test
