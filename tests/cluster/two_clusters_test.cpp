// Goal: a client whose servers belong to two clusters writes to one of them only.  Method: two real
// clusters of one node each; the first one stops.
#include <doctest/doctest.h>

#include "client_program.hpp"

namespace kvstore::test::two_clusters_test {
namespace {

std::string cluster_id(Node& node) {
  const auto status = node.client().status();
  REQUIRE_MESSAGE(status, status.error().message);
  CHECK(node.http("GET", "/livez").headers["x-kvstore-cluster"] == status->cluster_id);
  return status->cluster_id;
}

}  // namespace

TEST_CASE("servers-of-two-clusters") {
  Cluster first("two-clusters-first"), second("two-clusters-second");
  first.boot(1);
  second.boot(1);
  const std::string ours = cluster_id(first[0]), other = cluster_id(second[0]);
  CHECK(ours != other);

  client::ClientOptions options;
  options.servers = {first[0].url(), second[0].url()};
  auto client = client::Client::create(options);
  REQUIRE(client);
  REQUIRE(client->put("k", "1"));
  const std::string servers = first[0].url() + "," + second[0].url();
  const std::string pinned = "--cluster " + ours + " ";
  CHECK(run_client(servers, pinned + "put k 2").code == 0);
  first[0].kill();

  const auto refused = client->put("k", "3");
  REQUIRE_FALSE(refused);
  CHECK(refused.error().code == "wrong_cluster");
  for (const std::string& part : {ours, other, second[0].url()}) {
    CHECK(contains(refused.error().message, part));
  }
  const Output output = run_client(servers, pinned + "put k 4");
  CHECK(output.code == 3);
  CHECK(contains(output.text, "belongs to cluster " + other + ", not to " + ours));
  CHECK(second[0].client().get("k").error().kind == client::ErrorKind::kNotFound);

  first[0].start();
  first.wait_for_leader();
  REQUIRE(client->put("k", "5"));
  CHECK(first.get(first[0], "k") == "5");
}

}  // namespace kvstore::test::two_clusters_test
