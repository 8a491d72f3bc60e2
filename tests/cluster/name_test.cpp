// Goal: nodes that know each other by name form a cluster while every lookup of a name takes five
// seconds, as with a dead name server, and stop at once while lookups hang.
// Method: the io_faults library delays getaddrinfo() in the servers.
#include <doctest/doctest.h>

#include "support/cluster.hpp"
#include "support/io_faults/io_faults.hpp"

namespace kvstore::test::name_test {

TEST_CASE("a-slow-name-server") {
  Cluster cluster("a-slow-name-server");
  std::vector<std::unique_ptr<IoFaults>> faults;
  for (size_t i = 0; i < 3; ++i) {
    Node& node = cluster.make_node();
    node.set_advertised("localhost:" + std::to_string(node.raft_port()));
    faults.push_back(std::make_unique<IoFaults>(cluster.dir() / (node.name() + ".control")));
    node.set_environment("LD_PRELOAD", IoFaults::library());
    node.set_environment("KVS_IO_FAULTS", faults.back()->file());
    faults.back()->delay_lookups(std::chrono::seconds(5));
  }
  cluster.boot();
  cluster.put("k", "v");
  for (size_t i = 0; i < 3; ++i) CHECK(cluster.get(cluster[i], "k") == "v");

  // The other nodes try to resolve the name of the killed node.
  const uint64_t before = faults[0]->seen().lookups;
  for (auto& f : faults) f->delay_lookups(std::chrono::hours(1));
  cluster[2].kill();
  cluster.wait_until("a look-up", [&] { return faults[0]->seen().lookups > before; });
  CHECK(cluster[0].stop() == 0);
  CHECK(cluster[1].stop() == 0);
}

}  // namespace kvstore::test::name_test
