// Goal: metrics recorded through the ABI appear in the exposition, and misuse is refused.
// Method: the C table is called as a plugin would; the text is searched.
#include "host/metrics.hpp"

#include <cmath>
#include <string>

#include <doctest/doctest.h>

#include "host/process_metrics.hpp"

namespace kvstore::metrics_test {
namespace {

struct Fixture {
  host::Metrics metrics;
  const kvs_metrics* t = metrics.table();

  uint64_t series(uint32_t kind, const char* name, const char* labels) {
    uint64_t handle = 0;
    REQUIRE(t->series(t->ctx, kind, name, "Help.", labels, &handle) == KVS_OK);
    return handle;
  }
  kvs_status make(uint32_t kind, const char* name, const char* labels) {
    uint64_t handle = 1;
    kvs_status status = t->series(t->ctx, kind, name, "Help.", labels, &handle);
    if (status != KVS_OK) CHECK(handle == 0);
    return status;
  }
  bool shows(const std::string& line) {
    std::string text = metrics.expose();
    INFO(text);
    return text.find(line + '\n') != text.npos;
  }
};

}  // namespace

TEST_CASE_FIXTURE(Fixture, "the series of a keyspace have its label, and end with it") {
  t->add(t->ctx, series(KVS_METRIC_COUNTER, "kvstore_x_total", ""), 1);
  std::shared_ptr<const host::Metrics> events = metrics.add_keyspace("events");
  t = events->table();
  t->add(t->ctx, series(KVS_METRIC_COUNTER, "kvstore_x_total", ""), 2);
  const std::string own = "kvstore_x_total{keyspace=\"events\"} 2\n";
  CHECK(events->expose() == "# HELP kvstore_x_total Help.\n# TYPE kvstore_x_total counter\n" + own);
  CHECK(metrics.expose().find("kvstore_x_total 1\n" + own) != std::string::npos);
  events.reset();
  CHECK(metrics.expose().find("keyspace") == std::string::npos);
}

TEST_CASE_FIXTURE(Fixture, "counters, gauges and histograms are exposed") {
  uint64_t counter = series(KVS_METRIC_COUNTER, "kvstore_things_total", R"(a="1",b="x\"y")");
  t->add(t->ctx, counter, 2);
  t->add(t->ctx, counter, -5);  // a counter only grows
  t->set(t->ctx, counter, 9);   // and cannot be set
  CHECK(shows(R"(kvstore_things_total{a="1",b="x\"y"} 2)"));

  uint64_t gauge = series(KVS_METRIC_GAUGE, "kvstore_level", nullptr);
  t->set(t->ctx, gauge, 5);
  t->add(t->ctx, gauge, -2);
  CHECK(shows("kvstore_level 3"));

  uint64_t seconds = series(KVS_METRIC_HISTOGRAM, "kvstore_wait_seconds", "");
  t->observe(t->ctx, seconds, 0.0002);
  CHECK(shows(R"(kvstore_wait_seconds_bucket{le="0.0001"} 0)"));
  CHECK(shows(R"(kvstore_wait_seconds_bucket{le="0.00025"} 1)"));
  CHECK(shows("kvstore_wait_seconds_count 1"));
  uint64_t sizes = series(KVS_METRIC_HISTOGRAM, "kvstore_batch_bytes", "");
  t->observe(t->ctx, sizes, 1000);
  CHECK(shows(R"(kvstore_batch_bytes_bucket{le="1024"} 1)"));
}

TEST_CASE_FIXTURE(Fixture, "a counter that is set to NaN disappears and keeps its value") {
  const uint64_t counter = series(KVS_METRIC_COUNTER, "kvstore_things_total", R"(b="1",a="2")");
  t->add(t->ctx, counter, 3);
  t->set(t->ctx, counter, std::nan(""));
  CHECK(metrics.expose().find("kvstore_things_total") == std::string::npos);
  t->set(t->ctx, counter, 0);
  CHECK(shows(R"(kvstore_things_total{a="2",b="1"} 3)"));
}

TEST_CASE_FIXTURE(Fixture, "a gauge that is set to NaN disappears until it is set again") {
  const uint64_t one = series(KVS_METRIC_GAUGE, "kvstore_level", R"(a="1")");
  const uint64_t two = series(KVS_METRIC_GAUGE, "kvstore_level", R"(a="2")");
  t->set(t->ctx, two, 2);
  t->set(t->ctx, one, std::nan(""));
  CHECK(metrics.expose().find(R"(kvstore_level{a="1"})") == std::string::npos);
  CHECK(shows(R"(kvstore_level{a="2"} 2)"));
  t->set(t->ctx, one, 1);
  CHECK(shows(R"(kvstore_level{a="1"} 1)"));
}

TEST_CASE_FIXTURE(Fixture, "the same name and labels are the same series") {
  uint64_t one = series(KVS_METRIC_COUNTER, "kvstore_x_total", R"(a="1")");
  CHECK(series(KVS_METRIC_COUNTER, "kvstore_x_total", R"(a="1")") == one);
  CHECK(series(KVS_METRIC_COUNTER, "kvstore_x_total", R"(a="2")") != one);
}

TEST_CASE_FIXTURE(Fixture, "misuse is refused") {
  CHECK(make(9, "kvstore_x", "") == KVS_E_INVALID);
  CHECK(make(KVS_METRIC_GAUGE, "bad name", "") == KVS_E_INVALID);
  CHECK(make(KVS_METRIC_GAUGE, nullptr, "") == KVS_E_INVALID);
  CHECK(make(KVS_METRIC_GAUGE, "kvstore_x", "a=1") == KVS_E_INVALID);
  CHECK(make(KVS_METRIC_GAUGE, "kvstore_x", R"(a="1)") == KVS_E_INVALID);
  CHECK(make(KVS_METRIC_GAUGE, "kvstore_x", R"(a="1",)") == KVS_E_INVALID);
  CHECK(make(KVS_METRIC_GAUGE, "kvstore_x", R"(a="1",a="2")") == KVS_E_INVALID);
  CHECK(make(KVS_METRIC_GAUGE, "kvstore_x", R"(bad-name="1")") == KVS_E_INVALID);
  CHECK(make(KVS_METRIC_GAUGE, "kvstore_x", R"(a="1",keyspace="default")") == KVS_E_INVALID);
  REQUIRE(make(KVS_METRIC_GAUGE, "kvstore_y", "") == KVS_OK);
  CHECK(make(KVS_METRIC_COUNTER, "kvstore_y", "") == KVS_E_INVALID);
  t->add(t->ctx, 0, 1);  // the handle of a series that could not be made
}

TEST_CASE_FIXTURE(Fixture, "process statistics") {
  CHECK(metrics.expose().find("\nprocess_resident_memory_bytes ") != std::string::npos);
  host::ProcessStats f = host::read_process_stats();
  CHECK(f.resident_bytes > 100'000);
  CHECK(f.virtual_bytes >= f.resident_bytes);
  CHECK(f.threads >= 1);
  CHECK(f.open_fds >= 3);
  CHECK(f.max_fds >= f.open_fds);
  CHECK(f.start_time_seconds > 1.6e9);
}

}  // namespace kvstore::metrics_test
