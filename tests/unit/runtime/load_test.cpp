// Goal: the load's sums keep the largest sources, and rate limits admit exactly their rate.
// Method: the parts alone, at their default sizes, with a given time.
#include <thread>
#include <vector>

#include <doctest/doctest.h>
#include <nlohmann/json.hpp>

#include "runtime/load/load_monitor.hpp"
#include "runtime/load/request_meter.hpp"
#include "support/captured_log.hpp"

namespace kvstore::node::runtime::load_test {
namespace {

constexpr uint64_t kSecond = 1'000'000'000, kNow = 100 * kSecond;

struct Monitored {
  std::shared_ptr<LoadOptions> options = std::make_shared<LoadOptions>();
  LoadMonitor monitor{options, "default"};

  static LoadSource get(const std::string& user, const std::string& key) {
    return {{user, "10.0.0.1"}, "get", kv::Range{kv::Range::Kind::kKey, key, {}}};
  }
  nlohmann::json report(uint64_t now_ns) {
    return nlohmann::json::parse(monitor.report("calls", now_ns));
  }
  std::shared_ptr<Allowance> allowance(const ClientName& client) {
    return monitor.limiter().find(client, kv::auth::Rules(), kNow);
  }
};

TEST_CASE("a usage table keeps the largest label of each measure among many small ones") {
  UsageTable table;
  table.add("large", {1, 1'000'000, 1});
  table.add("slow", {1, 1, 1'000'000});
  for (int i = 0; i < 100'000; ++i) {
    table.add(std::to_string(i), {1, 100, 100});
    if (i % 100 == 0) table.add("frequent", {1, 0, 0});
  }
  CHECK(table.largest(&Usage::bytes, 1)[0].first == "large");
  CHECK(table.largest(&Usage::time_ns, 1)[0].first == "slow");
  CHECK(table.largest(&Usage::calls, 1)[0].second.calls == 1'000);
  CHECK(table.largest(&Usage::calls, SIZE_MAX).size() <= UsageTable::kRowsMax);
}

TEST_CASE("an allowance admits one second's calls at once, and then its rate") {
  Allowance allowance({"", "", "", "", 10, 0});
  for (int i = 0; i < 10; ++i) CHECK(allowance.try_call(kNow) == 0);
  CHECK(allowance.try_call(kNow) == kSecond / 10);
  int admitted = 0;
  for (uint64_t now_ns = kNow; now_ns <= kNow + 5 * kSecond; now_ns += kSecond / 1'000)
    admitted += allowance.try_call(now_ns) == 0 ? 1 : 0;
  CHECK(admitted == 50);
}

TEST_CASE("a large response delays the next call until its bytes are paid") {
  Allowance allowance({"", "", "", "", 0, 1'000});
  allowance.charge(4'000, 0, kNow);
  CHECK(allowance.try_call(kNow) == 3 * kSecond);
  CHECK(allowance.try_call(kNow + 3 * kSecond) == 0);
}

TEST_CASE_FIXTURE(Monitored,
                  "each user and each anonymous address has an allowance, up to a bound") {
  CHECK(allowance({"a", "1"}) == nullptr);
  options->limits.store(std::make_shared<RateLimits>(1, RateLimit{"", "", "", "", 1, 0}));
  CHECK(allowance({"a", "1"}) == allowance({"a", "2"}));
  CHECK(allowance({"a", "1"}) != allowance({"b", "1"}));
  CHECK(allowance({"", "1"}) != allowance({"", "2"}));
  for (size_t i = 0; i < RateLimiter::kClientsMax; ++i) allowance({"", std::to_string(i)});
  CHECK(allowance({"", "x"}) == allowance({"", "y"}));
}

TEST_CASE_FIXTURE(Monitored, "a list that is still being read counts against the next one") {
  options->limits.store(std::make_shared<RateLimits>(1, RateLimit{"", "", "", "", 0, 1'000}));
  const auto meter = [this] {
    return RequestMeter(&monitor, {}, "list", RequestMeter::Kind::kLimited);
  };
  uint64_t retry_after_ms = 0;
  RequestMeter first = meter();
  REQUIRE(first.admit({}, "a", &retry_after_ms).ok());
  for (int i = 0; i < 100; ++i) first.add(1, 2'000);
  CHECK(meter().admit({}, "a", &retry_after_ms).reason() == Reason::kRateLimited);
}

TEST_CASE_FIXTURE(Monitored,
                  "the load is grouped by two folders, and forgotten after ten seconds") {
  const std::pair<std::string, const char*> cases[] = {{"/registry/pods/ns/x", "/registry/pods/"},
                                                       {"a/b/c/d", "a/b/"},
                                                       {"a/b", "a/"},
                                                       {"a", ""},
                                                       {"a/" + std::string(300, 'b') + "/c", "a/"}};
  uint64_t now_ns = kNow;
  for (const auto& one : cases) {
    monitor.add(get("u", one.first), {16, 0, 0}, now_ns);
    nlohmann::json rows = report(now_ns + 8 * kSecond)["prefixes"];
    REQUIRE(rows.size() == 1);
    CHECK(rows[0]["prefix"] == one.second);
    CHECK(rows[0]["calls_per_s"] == 2);
    now_ns += 10 * kSecond;
    CHECK(report(now_ns).empty());
  }
}

TEST_CASE_FIXTURE(Monitored, "a report has the calls of all threads, each counted once") {
  constexpr int kThreads = 20, kCalls = 1'000;
  std::vector<std::jthread> threads;
  for (int thread = 0; thread < kThreads; ++thread) {
    threads.emplace_back([this] {
      for (int i = 0; i < kCalls; ++i)
        monitor.add(get("app", std::to_string(i % 300) + "/key"), {.calls = 1}, kNow);
    });
  }
  report(kNow);
  threads.clear();
  const nlohmann::json all = report(kNow + 5 * kSecond);  // they now belong to the previous period
  CHECK(all["users"][0]["calls_per_s"] == kThreads * kCalls / 5);
  CHECK(all["addresses"][0]["calls_per_s"] == kThreads * kCalls / 5);
  CHECK(report(kNow + 10 * kSecond).empty());
}

TEST_CASE_FIXTURE(Monitored, "one client cannot fill the list of slow requests") {
  monitor.record_if_slow(get("quick", "k"), {.storage_ns = kSecond / 11}, kNow);
  for (int i = 0; i < 100; ++i) monitor.record_if_slow(get("a", "k"), {.queue_ns = kSecond}, kNow);
  CHECK(report(kNow)["slow"].size() == 1);
  for (int i = 0; i < 100; ++i)
    monitor.record_if_slow(get(std::to_string(i), "k"), {.queue_ns = kSecond}, kNow);
  CHECK(report(kNow)["slow"].size() == LoadMonitor::kSlowPerSecondMax);
  for (uint64_t i = 0; i < 100; ++i)
    monitor.record_if_slow(get("a", "k"), {.queue_ns = kSecond}, kNow + i * kSecond);
  CHECK(report(kNow)["slow"].size() == LoadMonitor::kReportRows);
}

TEST_CASE_FIXTURE(Monitored, "the slow log names a flood of fast requests") {
  test::CapturedLog log;
  uint64_t now_ns = kNow;
  const auto run_period = [&](uint64_t bytes) {
    monitor.add(get("victim", "app/k"), {5'000, 5'000, 50 * kSecond}, now_ns);
    monitor.add(get("reports", "jobs/k"), {500, bytes, kSecond}, now_ns);
    report(now_ns += 5 * kSecond);
  };
  run_period(500'000'000);
  options->logs_slow = true;
  run_period(100'000'000);
  CHECK(log.lines.empty());
  run_period(500'000'000);
  REQUIRE(log.lines.size() == 2);
  CHECK(
      log.lines[0].ends_with("heavy load user=reports operation=get prefix=jobs/ calls_per_s=100 "
                             "bytes_per_s=100000000 time_ms_per_s=200 refused_per_s=0"));
}

TEST_CASE_FIXTURE(Monitored, "the slow log names the address of an anonymous flood") {
  test::CapturedLog log;
  options->logs_slow = true;
  const auto add = [&](const char* address, const char* key, uint64_t bytes) {
    LoadSource source = get("", key);
    source.client.address = address;
    monitor.add(source, {500, bytes, kSecond}, kNow);
  };
  add("10.0.0.1", "a/k", 200'000'000);
  add("10.0.0.2", "b/k", 150'000'000);
  add("10.0.0.2", "c/k", 150'000'000);
  report(kNow + 5 * kSecond);
  REQUIRE(log.lines.size() == 2);
  CHECK(log.lines[0].find("heavy load user= operation=get prefix=a/ ") != std::string::npos);
  CHECK(
      log.lines[1].ends_with("heavy client address=10.0.0.2 user= calls_per_s=200 "
                             "bytes_per_s=60000000 time_ms_per_s=400 refused_per_s=0"));
}

}  // namespace
}  // namespace kvstore::node::runtime::load_test
