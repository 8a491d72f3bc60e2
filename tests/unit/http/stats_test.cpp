// Goal: the statistics are computed correctly from the metrics, whatever the clocks do.
// Method: passes written scrapes and chosen times to a StatsHistory, and reads its document.
#include <doctest/doctest.h>
#include <nlohmann/json.hpp>

#include "stats/history.hpp"

namespace kvstore::http::stats_test {
namespace {

using nlohmann::json;

constexpr uint64_t kStep = StatsHistory::kStepMs;
constexpr uint64_t kStart = 123'456;           // on the monotonic clock
constexpr uint64_t kWall = 1'800'000'000'000;  // the wall clock at kStart

// Returns a histogram with the cumulative counts up to 1 ms, up to 5 ms and in total.
std::string histogram(const std::string& name, const std::string& labels, int fast, int medium,
                      int all) {
  const std::string head = name + "_bucket{" + labels + ",le=";
  return head + "\"0.001\"} " + std::to_string(fast) + "\n" + head + "\"0.005\"} " +
         std::to_string(medium) + "\n" + head + "\"+Inf\"} " + std::to_string(all) + "\n";
}
std::string http_requests(const std::string& kind, int fast, int medium, int all) {
  return histogram("kvstore_http_request_seconds", "kind=\"" + kind + '"', fast, medium, all);
}
std::string grpc_requests(const std::string& method, int fast, int medium, int all) {
  return histogram("kvstore_grpc_request_seconds", "api=\"g\",method=\"" + method + '"', fast,
                   medium, all);
}

// Returns the values of the sample between two scrapes.
json sample(const std::string& before, const std::string& after) {
  StatsHistory history(Scrape(before), kStart);
  history.add(Scrape(after), kStart + kStep);
  json series = json::parse(history.document(kStart + kStep, kWall, 0))["series"];
  for (json& values : series) {
    REQUIRE(values.size() == 1);
    values = json(values[0]);
  }
  return series;
}

// A node whose term is the number of its scrape, and that uses half a core.
struct Timeline {
  StatsHistory history{Scrape("process_cpu_seconds_total 0"), kStart};
  int scrapes = 0;

  void scrape_at(uint64_t elapsed_ms) {
    const double cpu_seconds = static_cast<double>(elapsed_ms) / 2000;
    history.add(Scrape("kvstore_raft_term " + std::to_string(++scrapes) +
                       "\nprocess_cpu_seconds_total " + std::to_string(cpu_seconds)),
                kStart + elapsed_ms);
  }
  json at(uint64_t elapsed_ms, uint64_t since_ms = 0, uint64_t wall_ms = kWall) const {
    return json::parse(history.document(kStart + elapsed_ms, wall_ms + elapsed_ms, since_ms));
  }
};

TEST_CASE("stats: a scrape is parsed by exact names, and malformed lines are ignored") {
  const Scrape scrape(
      "# HELP a 7\na{x=\"b c\",ax=\"1\"} 1e3\n\na{x=\"d\"} 2.5\na_limit 9\na{x=\"e\"} 4x\nb\n 1");
  CHECK(scrape.sum("a") == 1002.5);
  CHECK(scrape.max("a") == 1000.0);
  CHECK(scrape.sum("a", [](MetricLabels labels) { return labels["x"] == "d"; }) == 2.5);
  CHECK_FALSE(scrape.sum("b").has_value());
  CHECK(MetricLabels{R"({ax="1",x="2"})"}["x"] == "2");
}

TEST_CASE("stats: rates and percentiles cover only the new requests, of both APIs") {
  const json values =
      sample(http_requests("write", 1000, 1000, 1000) + http_requests("read", 7, 7, 7),
             http_requests("write", 1020, 1060, 1060) + http_requests("read", 7, 7, 7) +
                 http_requests("administration", 0, 0, 500) +
                 grpc_requests("etcdserverpb.KV/Put", 0, 40, 40) +
                 grpc_requests("v3lockpb.Lock/Lock", 0, 0, 500));
  CHECK(values["writes_per_s"] == 20);
  CHECK(values["put_p50_ms"] == 2.5);  // the 30th of 80 values between 1 and 5 ms
  CHECK(values["put_p99_ms"] == 4.95);
  CHECK(values["reads_per_s"] == 0);
  CHECK(values["get_p50_ms"].is_null());
}

TEST_CASE("stats: the first bucket starts at 0, and the last one reports its lower bound") {
  const json values = sample("", grpc_requests("kvstore.v1.KvStore/Get", 8, 8, 10));
  CHECK(values["get_p50_ms"] == 0.625);
  CHECK(values["get_p99_ms"] == 5);
}

TEST_CASE("stats: a counter that was reset has no value") {
  const json values = sample(http_requests("write", 5, 9, 9) + "process_cpu_seconds_total 9",
                             http_requests("write", 1, 2, 2) + "process_cpu_seconds_total 1");
  for (const char* name : {"writes_per_s", "put_p50_ms", "put_p99_ms", "cpu_cores"})
    CHECK(values[name].is_null());
}

TEST_CASE("stats: errors of clients, failed health checks and polling are not counted") {
  const json values = sample("", R"(
kvstore_http_requests_total{code="503",route="kv_put"} 5
kvstore_http_requests_total{code="429",route="kv_get"} 10
kvstore_grpc_requests_total{code="UNAVAILABLE",method="m"} 20
kvstore_http_requests_total{code="404",route="kv_get"} 100
kvstore_http_requests_total{code="503",route="readyz"} 100
kvstore_http_requests_total{code="503",route="background"} 100
kvstore_grpc_requests_total{code="NOT_FOUND",method="m"} 100)");
  CHECK(values["errors_per_s"] == 7);
}

TEST_CASE("stats: only the leader reports a lag") {
  const std::string peers =
      "kvstore_peer_lag_entries{peer=\"a\"} 30\nkvstore_peer_lag_entries{peer=\"b\"} 4\n";
  CHECK(sample("", peers + "kvstore_raft_is_leader 1")["lag_max"] == 30);
  CHECK(sample("", peers + "kvstore_raft_is_leader 0")["lag_max"].is_null());
}

TEST_CASE("stats: missed steps are empty, and the next rate covers the whole gap") {
  Timeline node;
  CHECK(node.at(1)["series"]["term"] == json::array());
  node.scrape_at(kStep - 1);
  CHECK(node.history.wait_ms(kStart + kStep - 1) == 1);
  node.scrape_at(kStep);  // the step already has a sample
  node.scrape_at(4 * kStep + 700);
  CHECK(node.history.wait_ms(kStart + 4 * kStep + 700) == kStep - 700);
  const json document = node.at(4 * kStep + 900);
  CHECK(document["series"]["term"] == json::parse("[1, null, null, 3]"));
  CHECK(document["series"]["cpu_cores"] == json::parse("[0.5, null, null, 0.5]"));
  CHECK(document["until_ms"] == kWall + 4 * kStep);
}

TEST_CASE("stats: only the last hour is kept") {
  Timeline node;
  for (uint64_t step = 1; step <= 725; ++step) node.scrape_at(step * kStep);
  json terms = node.at(725 * kStep)["series"]["term"];
  CHECK(terms.size() == 720);
  CHECK(terms.front() == 6);
  CHECK(terms.back() == 725);

  const uint64_t a_year_later = 6'000'000 * kStep;
  node.scrape_at(a_year_later);
  terms = node.at(a_year_later)["series"]["term"];
  CHECK(terms.size() == 720);
  CHECK(terms[718].is_null());
  CHECK(terms.back() == 726);
}

TEST_CASE("stats: since selects newer samples, and the wall clock only moves their labels") {
  Timeline node;
  for (uint64_t step = 1; step <= 3; ++step) node.scrape_at(step * kStep);
  const uint64_t now = 3 * kStep + 10;
  for (const uint64_t since : {kWall + kStep - 20, kWall + kStep, kWall + kStep + 20})
    CHECK(node.at(now, since)["series"]["term"] == json::parse("[2, 3]"));
  CHECK(node.at(now, kWall + 3 * kStep)["series"]["term"].empty());
  CHECK(node.at(now, UINT64_MAX)["series"]["term"].empty());

  for (const uint64_t wall : {kWall - 86'400'000, kWall + 86'400'000}) {
    const json document = node.at(now, 0, wall);
    CHECK(document["until_ms"] == wall + 3 * kStep);
    CHECK(document["series"]["term"] == json::parse("[1, 2, 3]"));
  }
}

}  // namespace
}  // namespace kvstore::http::stats_test
