// Goal: a cluster imports the export of another cluster or of etcd.
// Method: the real programs; every value is compared.
#include <csignal>
#include <cstdio>
#include <fstream>

#include <doctest/doctest.h>

#include "client_program.hpp"
#include "faults/machine.hpp"

namespace kvstore::test::import_test {
namespace {

// Runs a shell command; must succeed.
std::string run_shell(const std::string& command) {
  FILE* pipe = ::popen(command.c_str(), "r");
  REQUIRE(pipe != nullptr);
  std::string out;
  char buffer[4096];
  for (size_t got; (got = std::fread(buffer, 1, sizeof buffer, pipe)) != 0;) {
    out.append(buffer, got);
  }
  REQUIRE_MESSAGE(::pclose(pipe) == 0, command << " failed: " << out);
  return out;
}

// A program that is killed at the end of its scope.
class Background {
 public:
  explicit Background(const std::string& command) : pid_(run_shell(command + " & echo $!")) {}
  ~Background() { ::kill(std::stoi(pid_), SIGKILL); }
  Background(const Background&) = delete;
  Background& operator=(const Background&) = delete;

 private:
  const std::string pid_;
};

}  // namespace

TEST_CASE("export-and-import-round-trip") {
  Cluster from("import-from"), to("import-to");
  from.boot(1);
  to.boot(1);
  auto source = from.client();
  std::map<std::string, std::string> expected = {
      {"empty", ""}, {"k\xff\n", std::string("\0\xff", 2)}, {"large", pattern(3 << 20, 1)}};
  for (int i = 0; i < 1200; ++i) expected["n/" + std::to_string(i)] = pattern(500, 2);
  for (const auto& [key, value] : expected) REQUIRE(source.put(key, value));
  const std::string file = (from.dir() / "export.ndjson").string();
  REQUIRE(run_client(from[0].url(), "list --all --format json > " + file).code == 0);

  const auto contents = [&] {
    auto all = to.read_all(to[0], "");
    all["large"] = to.get(to[0], "large");  // lists leave large values out
    return all;
  };
  const Output first = run_client(to[0].url(), "import " + file);
  CHECK(first.text == "OK 1203 keys written\n");
  CHECK(contents() == expected);
  // Import again, over newer keys.
  to.put("n/7", "newer");
  expected["n/7"] = "newer";
  CHECK(run_client(to[0].url(), "import --keep-existing - < " + file).text ==
        "OK 0 keys written, 1203 kept\n");
  CHECK(contents() == expected);
}

TEST_CASE("an-export-of-etcd") {
  require_program("etcd");
  Cluster cluster("import-etcd");
  cluster.boot(1);
  const std::string dir = cluster.dir().string(), port = std::to_string(free_port());
  const std::string url = "http://127.0.0.1:" + port;
  const std::string peer = "http://127.0.0.1:" + std::to_string(free_port());
  const std::string etcdctl = "ETCDCTL_API=3 etcdctl --endpoints=" + url + " ";
  const Background etcd("etcd --data-dir " + dir + "/etcd --listen-client-urls " + url +
                        " --advertise-client-urls " + url + " --listen-peer-urls " + peer +
                        " --initial-advertise-peer-urls " + peer +
                        " --initial-cluster default=" + peer + " > " + dir + "/etcd.log 2>&1");
  cluster.wait_until("etcd", [&] {
    return std::system((etcdctl + "endpoint health >/dev/null 2>&1").c_str()) == 0;
  });
  std::map<std::string, std::string> expected = {{"empty", ""}, {"large", pattern(1 << 20, 1)}};
  std::ofstream(dir + "/large") << expected["large"];
  run_shell(etcdctl + "put large < " + dir + "/large && " + etcdctl + "put empty ''");
  for (int i = 0; i < 20; ++i) {
    const std::string key = "a/" + std::to_string(i);
    expected[key] = "value \" " + std::to_string(i);
    run_shell(etcdctl + "put '" + key + "' '" + expected[key] + "'");
  }
  run_shell(etcdctl + "put --lease=$(" + etcdctl + "lease grant 60 | cut -d' ' -f2) session x");
  run_shell(etcdctl + "get --prefix '' -w json > " + dir + "/export.json");
  const Output output = run_client(cluster[0].url(), "import " + dir + "/export.json");
  CHECK(output.code == 0);
  CHECK(contains(output.text, "OK 22 keys written\n"));
  CHECK(contains(output.text, "1 keys were skipped"));
  CHECK(cluster.read_all(cluster[0], "") == expected);
}

}  // namespace kvstore::test::import_test
