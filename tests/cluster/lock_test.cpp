// Goal: `kvstore-client lock` runs one command at a time, in arrival order, and never beyond its
// lease.
// Method: real processes run commands that log to files, while leases are revoked and servers are
// killed.
#include <csignal>
#include <fstream>
#include <sstream>

#include <doctest/doctest.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client_program.hpp"

namespace kvstore::test::lock_test {
namespace {

using std::chrono::seconds;

std::string text_of(const std::filesystem::path& path) {
  std::ostringstream out;
  out << std::ifstream(path).rdbuf();
  return out.str();
}

// kvstore-client lock in its own process.
class Locker {
 public:
  // `script` is run by sh.
  Locker(const std::string& servers, const std::string& options, const std::string& script,
         const std::filesystem::path& log) {
    const char* given = std::getenv("KVS_CLIENT");
    const std::string program = given != nullptr ? given : KVS_CLIENT_DEFAULT;
    const std::string command = "exec '" + program + "' --server " + servers + " lock " + options +
                                " -- sh -c '" + script + "' >" + log.string() + " 2>&1 </dev/null";
    pid_ = ::fork();
    REQUIRE(pid_ >= 0);
    if (pid_ == 0) {
      ::execl("/bin/sh", "sh", "-c", command.c_str(), nullptr);
      ::_exit(127);
    }
  }
  ~Locker() {
    if (pid_ <= 0) return;
    ::kill(pid_, SIGKILL);
    ::waitpid(pid_, nullptr, 0);
  }
  Locker(Locker&& other) noexcept : pid_(std::exchange(other.pid_, 0)) {}
  Locker& operator=(Locker&&) = delete;

  void send(int signal) const { ::kill(pid_, signal); }
  // The exit code, or -SIGNAL.
  int wait() {
    int status = 0;
    REQUIRE(poll_until(kWaitTimeout, [&] { return ::waitpid(pid_, &status, WNOHANG) == pid_; }));
    pid_ = 0;
    return WIFSIGNALED(status) ? -WTERMSIG(status) : WEXITSTATUS(status);
  }

 private:
  pid_t pid_ = 0;
};

uint64_t only_lease(Cluster& cluster) {
  const auto leases = cluster.client().list_leases();
  REQUIRE(leases);
  REQUIRE(leases->leases.size() == 1);
  return leases->leases.front().id;
}

}  // namespace

TEST_CASE("a-lock-goes-from-holder-to-holder") {
  Cluster cluster("lock");
  cluster.boot(1);
  const std::string url = cluster[0].url(), trace = (cluster.dir() / "trace").string();
  const auto log = cluster.dir() / "lock.log";
  const auto line = [&] { return cluster.read_all(cluster[0], "job/").size(); };

  CHECK(run_client(url, "lock job -- sh -c 'exit 7'").code == 7);
  CHECK(run_client(url, "lock job -- sh -c 'kill -9 $$'").code == 128 + SIGKILL);
  CHECK(run_client(url, "lock job -- no-such-command").code == 127);
  CHECK(run_client(url, "lock job -- /etc/passwd").code == 126);
  CHECK(run_client(url, "lock job -- echo a --server -- b").text == "a --server -- b\n");
  CHECK(line() == 0);

  // Start each locker after the previous one has joined the queue. The first holds the lock until
  // the file `go` exists.
  const std::string go = trace + ".go";
  std::vector<Locker> lockers;
  for (int i = 0; i < 4; ++i) {
    lockers.emplace_back(url, "job",
                         "echo begin " + std::to_string(i) + " $KVSTORE_LOCK_REVISION >>" + trace +
                             "; until [ -e " + go + " ]; do sleep 0.1; done; sleep 0.3; echo end " +
                             std::to_string(i) + " 0 >>" + trace,
                         log);
    cluster.wait_until("a place", [&] { return line() == lockers.size(); });
  }
  CHECK(run_client(url, "lock --wait 100ms job -- true").code == 124);
  // One waiter leaves, and the others move up.
  lockers[2].send(SIGTERM);
  CHECK(lockers[2].wait() == 128 + SIGTERM);
  std::ofstream(go).close();
  for (const int i : {0, 1, 3}) CHECK(lockers[static_cast<size_t>(i)].wait() == 0);
  std::istringstream lines(text_of(trace));
  uint64_t newest = 0;
  for (const char* number : {"0", "1", "3"}) {
    std::string what, who;
    uint64_t revision = 0;
    lines >> what >> who >> revision;
    CHECK(what + who == std::string("begin") + number);
    CHECK(revision > newest);
    newest = revision;
    lines >> what >> who >> revision;
    CHECK(what + who == std::string("end") + number);
  }
  CHECK(line() == 0);
  CHECK(cluster.client().list_leases()->leases.empty());

  // Ordinary keys and nested locks share the prefix, but do not hold the lock.
  REQUIRE(cluster.client().put("job/7", "data"));
  const Locker nested(url, "job/part", "exec sleep 60", log);
  cluster.wait_until("the nested lock", [&] { return line() == 2; });
  CHECK(run_client(url, "lock --wait 100ms job -- true").code == 0);
}

TEST_CASE("a-lock-that-is-lost-ends-its-command") {
  Cluster cluster("lock-lost");
  cluster.boot(1);
  const std::string url = cluster[0].url(), trace = (cluster.dir() / "trace").string();
  const auto log = cluster.dir() / "lock.log";
  const auto is_running = [&] { return contains(text_of(trace), "on"); };
  const std::string obedient = "trap \"echo off >" + trace + "; exit 3\" TERM; echo on >" + trace +
                               "; while :; do sleep 0.1; done";
  const std::string stubborn =
      "trap \"\" TERM; echo on >" + trace + "; while :; do sleep 0.1; done";

  SUBCASE("signals reach the command") {
    Locker locker(url, "job", obedient, log);
    cluster.wait_until("the command", is_running);
    locker.send(SIGTERM);
    CHECK(locker.wait() == 3);
    CHECK(text_of(trace) == "off\n");
  }
  SUBCASE("the lease is revoked") {
    Locker locker(url, "--ttl 3s job", obedient, log);
    cluster.wait_until("the command", is_running);
    REQUIRE(cluster.client().revoke_lease(only_lease(cluster)));
    CHECK(locker.wait() == 125);
    CHECK(text_of(trace) == "off\n");
    CHECK(contains(text_of(log), "the lock was lost"));
  }
  SUBCASE("a grandchild ignores SIGTERM and outlives the command") {
    const std::string group = trace + ".group";
    Locker locker(url, "--ttl 3s job", "echo $$ >" + group + "; (" + stubborn + ") & wait", log);
    cluster.wait_until("the command", is_running);
    REQUIRE(cluster.client().revoke_lease(only_lease(cluster)));
    CHECK(locker.wait() == 125);
    CHECK_MESSAGE(::kill(-std::stoi(text_of(group)), SIGKILL) == -1, "a process survived");
  }
  SUBCASE("the last process of the group leaves it") {
    // It lives as long as this test, so a locker that waits for it never exits.
    const std::string lives = "tail -f /dev/null --pid " + std::to_string(::getpid());
    const std::string leaves = "trap \"sleep 0.3; exec setsid " + lives + "\" TERM; echo on >" +
                               trace + "; while :; do sleep 0.1; done";
    Locker locker(url, "--ttl 3s job", "(" + leaves + ") & wait", log);
    cluster.wait_until("the command", is_running);
    REQUIRE(cluster.client().revoke_lease(only_lease(cluster)));
    CHECK(locker.wait() == 125);
  }
  SUBCASE("the servers are gone") {
    Locker locker(url, "--ttl 3s job", stubborn, log);
    cluster.wait_until("the command", is_running);
    // Renewals keep the lease alive.
    std::this_thread::sleep_for(seconds(4));
    CHECK(is_running());
    cluster[0].kill();
    CHECK(locker.wait() == 125);
    CHECK(contains(text_of(log), "the lock was lost"));
  }
  SUBCASE("the program is killed") {
    Locker locker(url, "job", obedient, log);
    cluster.wait_until("the command", is_running);
    locker.send(SIGKILL);
    CHECK(locker.wait() == -SIGKILL);
    cluster.wait_until("the end of the command", [&] { return text_of(trace) == "off\n"; });
  }
}

TEST_CASE("a-disconnected-lock-holder-stops-before-its-successor-starts") {
  Cluster cluster("lock-disconnected");
  cluster.boot(3);
  Node& leader = cluster.leader();
  Node& follower = cluster[&leader == &cluster[2] ? 1 : 2];
  const std::string trace = (cluster.dir() / "trace").string();
  const std::string script = "trap \"echo off >" + trace + "; exit\" TERM; echo on >" + trace +
                             "; while :; do sleep 0.1; done";
  Locker holder(follower.url(), "--ttl 3s job", script, cluster.dir() / "lock.log");
  cluster.wait_until("the command", [&] { return text_of(trace) == "on\n"; });
  follower.kill();
  CHECK(run_client(leader.url(), "lock job -- cat " + trace).text == "off\n");
  CHECK(holder.wait() == 125);
}

TEST_CASE("a-lease-is-kept-alive-until-interrupted") {
  Cluster cluster("keepalive");
  cluster.boot(1);
  const std::string url = cluster[0].url();
  auto client = cluster.client();
  REQUIRE(client.grant_lease(seconds(1), 7));
  CHECK(run_client(url, "lease keepalive 7 --once").text == "OK lease 7 ttl 1000ms\n");
  const Output kept = run_client(url, "lease keepalive 7 & p=$!; sleep 4; kill $p; wait $p");
  CHECK(kept.code == 128 + SIGTERM);
  CHECK(client.get_lease(7));
  REQUIRE(client.revoke_lease(7));
  CHECK(run_client(url, "lease keepalive 7").code == 1);
}

}  // namespace kvstore::test::lock_test
