// Goal: a node copes with unread log output, SIGHUP and other users of the machine.
// Method: server processes whose stderr is a full pipe, that get SIGHUP, and that start with a
// permissive umask; the modes of all their files are examined.
#include <fstream>

#include <doctest/doctest.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client_program.hpp"
#include "support/cluster.hpp"

namespace kvstore::test::operation_test {
namespace {

namespace fs = std::filesystem;

// A full pipe without a reader, in place of a node's log.
class FullPipe {
 public:
  explicit FullPipe(const fs::path& path) : path_(path) {
    REQUIRE(::mkfifo(path.c_str(), 0600) == 0);
    reader_ = ::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    writer_ = ::open(path.c_str(), O_WRONLY | O_NONBLOCK | O_CLOEXEC);
    const std::string page(4096, '\n');
    while (::write(writer_, page.data(), page.size()) > 0) {
    }
  }
  ~FullPipe() {
    ::close(writer_);
    ::close(reader_);
    fs::remove(path_);
  }
  FullPipe(const FullPipe&) = delete;
  FullPipe& operator=(const FullPipe&) = delete;

 private:
  const fs::path path_;
  int reader_ = -1, writer_ = -1;
};

TEST_CASE("unread-log-output-does-not-block-a-node") {
  Cluster cluster("unread-log");
  Node& node = cluster.make_node();
  node.set_flags({"--bootstrap", "--log-level", "trace"});
  const FullPipe log(node.log_file());
  node.start();
  REQUIRE(poll_until(kWaitTimeout, [&] { return node.http("GET", "/readyz").status == 200; }));
  for (int i = 0; i < 100; ++i) CHECK(node.http("PUT", "/api/v1/kv/k", "v").status == 200);
  CHECK(node.stop() == 0);
}

TEST_CASE("sighup-reloads-the-configuration") {
  Cluster cluster("sighup");
  Node& node = cluster.make_node();
  const fs::path file = cluster.dir() / "node.json";
  const fs::path log = cluster.dir() / "moved.log";
  const auto log_has = [&](const std::string& text) {
    std::ifstream in(log);
    return contains({std::istreambuf_iterator<char>(in), {}}, text);
  };
  std::ofstream(file) << "{}";
  node.set_flags({"--bootstrap", "--config", file.string()});
  node.start();
  cluster.wait_healthy(node);
  std::ofstream(file) << R"({"log_level": "debug", "limits": {"reads_max": 5}, "log_file": ")" +
                             log.string() + "\"}";
  ::kill(node.pid(), SIGHUP);
  cluster.wait_until("the new log",
                     [&] { return log_has("changes that need a restart: limits.reads_max\""); });
  std::ofstream(file) << "{";
  ::kill(node.pid(), SIGHUP);
  cluster.wait_until("the complaint", [&] { return log_has("keeping the current configuration"); });
  cluster.put("k", "v");
  CHECK(node.stop() == 0);
  CHECK(log_has("msg=\"stopped\""));
}

// Returns the paths under `dir`, including `dir`, that other users can open.
std::vector<std::string> open_to_others(const fs::path& dir) {
  std::vector<std::string> found;
  const auto look = [&](const fs::path& path) {
    struct stat status {};
    if (::lstat(path.c_str(), &status) == 0 && (status.st_mode & 077) != 0) found.push_back(path);
  };
  look(dir);
  for (const auto& entry : fs::recursive_directory_iterator(dir)) look(entry.path());
  return found;
}

TEST_CASE("no-other-user-can-read-the-data") {
  const mode_t before = ::umask(0);
  for (const char* engine : {"default", "sqlite"}) {
    CAPTURE(engine);
    Cluster cluster("private");
    Node& node = cluster.make_node(engine);
    // An earlier version or an operator may have left the directory world-readable.
    fs::create_directory(node.data_dir());
    fs::permissions(node.data_dir(), fs::perms(0755));
    cluster.boot();
    cluster.put("k", "v");
    CHECK(open_to_others(node.data_dir()) == std::vector<std::string>{});
    const fs::path saved = cluster.dir() / "saved", restored = cluster.dir() / "new" / "data";
    CHECK(run_client(node, "snapshot save " + saved.string()).code == 0);
    CHECK(
        run_client(node, "snapshot restore " + saved.string() + " --data-dir " + restored.string())
            .code == 0);
    CHECK(open_to_others(saved.parent_path() / "new") == std::vector<std::string>{});
    CHECK((fs::status(saved).permissions() & fs::perms(077)) == fs::perms::none);
  }
  ::umask(before);
}

}  // namespace
}  // namespace kvstore::test::operation_test
