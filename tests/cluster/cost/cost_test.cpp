// Goal: the work that a PUT or a GET causes on the leader and on a follower does not grow
// unnoticed.
// Method: sends requests in lockstep to three nodes, and compares counts per request with limits.
// README.md explains what is counted, and what keeps the counts stable on a busy machine.
#include <algorithm>
#include <array>
#include <cstdio>
#include <deque>
#include <fstream>
#include <utility>

#include <Poco/Net/HTTPResponse.h>
#include <Poco/Net/SocketStream.h>
#include <Poco/Net/StreamSocket.h>
#include <doctest/doctest.h>
#include <sched.h>
#include <sys/resource.h>
#include <unistd.h>

#include "cost/system_calls.hpp"
#include "faults/machine.hpp"
#include "support/cluster.hpp"
#include "support/io_faults/io_faults.hpp"

namespace kvstore::test::cost_test {
namespace {

enum Kind : size_t { kFutexCalls, kSystemCalls, kSyncs, kSwitches, kAllocations, kKinds };
const std::string kKindNames[] = {"futex", "system calls", "sync writes", "switches",
                                  "allocations"};
const std::string kRoleNames[] = {"leader", "follower"};

using Counts = std::array<double, kKinds>;
using Costs = std::array<Counts, 2>;  // of the leader and a follower

struct Scenario {
  std::string method;
  size_t connections;
  Counts limits[2];
  bool has_new_fields = false;  // otherwise a connection repeats its header fields
};

// Limits per request: the leader's, then a follower's.
// clang-format off
const Scenario kScenarios[] = {
    //            futex  system  sync    switches  allocations
    //            calls  calls   writes
    {"PUT",  1, {{18,    36,     1.25,   13,       120},
                 {17,    25,     1.25,   9,        85}}},
    {"PUT", 64, {{0.8,   3.8,    0.08,   0.5,      38},
                 {0.7,   1.2,    0.08,   0.35,     14}}},
    {"GET",  1, {{16,    29,     0,      13,       65},
                 {6,     9,      0,      4,        30}}},
    {"GET", 64, {{1.2,   3.8,    0,      0.6,      20},
                 {0.25,  0.45,   0,      0.15,     1.6}}},
    {"GET", 64, {{1.2,   3.8,    0,      0.6,      26},
                 {0.25,  0.45,   0,      0.15,     1.6}}, true},
};
// clang-format on

constexpr bool kIsSanitized = kSanitizerOverhead > 1;
constexpr char kMemoryDir[] = "/dev/shm";
constexpr size_t kConnectionsMax = 64;
constexpr size_t kValueBytes = 256;
constexpr size_t kSamples = kIsSanitized ? 8 : 24;
constexpr size_t kRetakesMax = 40 * kSamples;

// Confines this thread and its new children to one core, on which a wake-up does not preempt.
class OneCore {
 public:
  OneCore() {
    REQUIRE(::sched_getaffinity(0, sizeof old_cores_, &old_cores_) == 0);
    cpu_set_t one{};
    CPU_SET(static_cast<size_t>(::sched_getcpu()), &one);
    REQUIRE(::sched_setaffinity(0, sizeof one, &one) == 0);
    // A real-time policy also keeps other processes from changing the order of the threads.
    if (!kIsSanitized && ::sched_setscheduler(0, SCHED_RR, &kLowestRealTime) == 0) return;
    WARN(::sched_setscheduler(0, SCHED_BATCH, &kNoPriority) == 0);
  }
  ~OneCore() {
    ::sched_setscheduler(0, old_policy_, &kNoPriority);
    ::sched_setaffinity(0, sizeof old_cores_, &old_cores_);
  }

 private:
  static constexpr sched_param kNoPriority{};
  static constexpr sched_param kLowestRealTime{1};
  const int old_policy_ = ::sched_getscheduler(0);
  cpu_set_t old_cores_{};
};

long preemptions() {
  rusage usage{};
  REQUIRE(::getrusage(RUSAGE_THREAD, &usage) == 0);
  return usage.ru_nivcsw;
}

// Keep-alive connections, each with its own key.
class Clients {
 public:
  explicit Clients(const Node& node) {
    for (size_t i = 0; i < kConnectionsMax; ++i) {
      Poco::Net::StreamSocket socket(Poco::Net::SocketAddress("127.0.0.1", node.http_port()));
      socket.setReceiveTimeout(Poco::Timespan(60, 0));
      streams_.emplace_back(socket);
    }
  }

  // Sends one request on each connection, and then reads all responses.  Returns false if the
  // server could run between two of the requests, and so split them into several batches.
  bool burst(const std::string& method, size_t connections, bool has_new_fields = false) {
    if (has_new_fields) ++field_number_;
    const std::string body = method == "PUT" ? pattern(kValueBytes, 1) : "";
    const std::string rest =
        " HTTP/1.1\r\nHost: 127.0.0.1\r\nAccept: application/octet-stream\r\n"
        "X-" +
        std::to_string(field_number_) + ": 1\r\nContent-Length: " + std::to_string(body.size()) +
        "\r\n\r\n" + body;
    for (size_t i = 0; i < connections; ++i) {
      streams_[i] << method << " /api/v1/kv/key" << i << rest;
    }
    const long before = preemptions();
    for (size_t i = 0; i < connections; ++i) streams_[i].flush();
    const bool is_whole = connections == 1 || preemptions() == before;
    for (size_t i = 0; i < connections; ++i) {
      Poco::Net::HTTPResponse response;
      response.read(streams_[i]);
      REQUIRE_MESSAGE(response.getStatus() / 100 == 2, response.getReason());
      std::string ignored(static_cast<size_t>(response.getContentLength()), '\0');
      streams_[i].read(ignored.data(), response.getContentLength());
    }
    return is_whole;
  }

 private:
  std::deque<Poco::Net::SocketStream> streams_;
  size_t field_number_ = 0;
};

std::string allocations_file(const Node& node) {
  return node.data_dir().string() + ".allocations";
}

Counts untraced_totals(const Node& node) {
  Counts totals{};
  for (const pid_t thread : threads_of(node.pid())) {
    constexpr std::string_view kField = "voluntary_ctxt_switches:";
    std::ifstream status("/proc/" + std::to_string(thread) + "/status");
    for (std::string line; std::getline(status, line);) {
      if (line.starts_with(kField)) totals[kSwitches] += std::stod(line.substr(kField.size()));
    }
  }
  uint64_t count = 0;
  std::ifstream(allocations_file(node)).read(reinterpret_cast<char*>(&count), sizeof count);
  totals[kAllocations] = static_cast<double>(count);
  return totals;
}

Counts traced_totals(const SystemCallCounter& counter) {
  return {static_cast<double>(counter.futex_calls()), static_cast<double>(counter.calls()),
          static_cast<double>(counter.synchronous_writes())};
}

// Adds the growth of `totals` per request to `costs`.  Takes the lower quartile of the samples,
// because timers only add work.
void sample(Clients* clients, const Scenario& scenario, Costs* costs,
            const std::function<Costs()>& totals) {
  const size_t bursts = scenario.connections == 1 ? 4 : 1;
  std::vector<std::pair<Costs, Costs>> readings;  // before and after
  Costs after = totals();
  for (size_t retakes = 0; readings.size() < kSamples;) {
    bool is_whole = true;
    for (size_t i = 0; i < bursts; ++i) {
      is_whole &= clients->burst(scenario.method, scenario.connections, scenario.has_new_fields);
    }
    const Costs before = std::exchange(after, totals());
    if (is_whole || ++retakes > kRetakesMax) readings.emplace_back(before, after);
  }
  for (size_t role = 0; role < costs->size(); ++role) {
    for (size_t kind = 0; kind < kKinds; ++kind) {
      std::array<double, kSamples> growth;
      for (size_t i = 0; i < kSamples; ++i) {
        growth[i] = readings[i].second[role][kind] - readings[i].first[role][kind];
      }
      std::ranges::sort(growth);
      (*costs)[role][kind] +=
          growth[kSamples / 4] / static_cast<double>(bursts * scenario.connections);
    }
  }
}

// Measures twice, because tracing causes context switches.
Costs measure(Cluster& cluster, Clients* clients, const Scenario& scenario) {
  Costs costs{};
  sample(clients, scenario, &costs, [&] {
    return Costs{untraced_totals(cluster[0]), untraced_totals(cluster[1])};
  });
  // Without tracing, the third node would be faster, and the measured follower would fall behind.
  const SystemCallCounter leader(cluster[0].pid()), follower(cluster[1].pid()),
      third(cluster[2].pid());
  sample(clients, scenario, &costs, [&] {
    return Costs{traced_totals(leader), traced_totals(follower)};
  });
  return costs;
}

void check(const Scenario& scenario, size_t role, const Counts& counts) {
  const Counts& limits = scenario.limits[role];
  const std::string label = scenario.method + " x" + std::to_string(scenario.connections) + " " +
                            kRoleNames[role] + (scenario.has_new_fields ? ", new fields" : "");
  std::printf("%-28s", label.c_str());
  for (size_t kind = 0; kind < kKinds; ++kind) {
    std::printf(" | %s %7.3f/%-4g", kKindNames[kind].c_str(), counts[kind], limits[kind]);
  }
  std::printf("\n");
  for (size_t kind = 0; kind < kKinds; ++kind) {
    if (kIsSanitized && (kind != kSyncs || scenario.connections > 1)) continue;
    INFO(label << ": " << kKindNames[kind] << " per request");
    CHECK(counts[kind] <= limits[kind]);
    // A counter that does not work would satisfy every limit.
    if (scenario.method == "PUT" && role == 0) CHECK(counts[kind] > 0);
  }
}

TEST_CASE("cost-per-request") {
  const OneCore one_core;
  if (::access(kMemoryDir, W_OK) != 0) return note_skipped("/dev/shm is not writable");
  Cluster cluster("cost", kMemoryDir);
  for (int i = 0; i < 3; ++i) {
    Node& node = cluster.make_node();
    node.set("checked=false");
    node.set("apis.0.options.event_loops=1");
    node.set("raft.election_timeout_ms=30000");
    node.set("raft.disk_stall_ms=30000");
    node.set("limits.disk_reserve_bytes=0");
    node.set("limits.request_timeout_ms=30000");
    node.set_environment("KVS_ALLOCATIONS_FILE", allocations_file(node));
    if (!kIsSanitized)
      node.set_environment("LD_PRELOAD", preload_name(KVS_COUNT_ALLOCATIONS_LIBRARY));
  }
  cluster.boot();
  REQUIRE(&cluster.leader() == &cluster[0]);
  if (!SystemCallCounter(cluster[0].pid()).is_attached())
    return note_skipped("ptrace is forbidden");
  Clients clients(cluster[0]);
  clients.burst("PUT", kConnectionsMax);
  for (const Scenario& scenario : kScenarios) {
    const Costs costs = measure(cluster, &clients, scenario);
    for (size_t role = 0; role < costs.size(); ++role) check(scenario, role, costs[role]);
  }
}

}  // namespace
}  // namespace kvstore::test::cost_test
