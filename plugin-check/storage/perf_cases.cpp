// Measurements of logs and states.  Method: one thread repeats an operation for a short time.  The
// figures serve to compare plugins and options on one machine; they do not predict a cluster's.
#include <chrono>

#include "interpose.hpp"
#include "log_driver.hpp"
#include "state_driver.hpp"

namespace kvstore::check {
namespace {

constexpr size_t kItemBytes = 256;
constexpr uint64_t kItemsPerCall = 64;

struct Rate {
  double per_second = 0;
  double syncs_per_call = 0;
};

// Calls operation(0), operation(1) and so on, for a quarter of a second or `calls_max` times.
Rate repeat_briefly(uint64_t calls_max, const std::function<void(uint64_t)>& operation) {
  const uint64_t syncs = interpose::sync_count();
  const auto start = std::chrono::steady_clock::now();
  uint64_t calls = 0;
  double seconds = 0;
  while (calls < calls_max && seconds < 0.25) {
    operation(calls++);
    seconds = std::chrono::duration<double>(std::chrono::steady_clock::now() - start).count();
  }
  const auto count = static_cast<double>(calls);
  return {count / seconds, static_cast<double>(interpose::sync_count() - syncs) / count};
}

void log_speed(Context& c) {
  LogDriver log(c);
  uint64_t last = 0;
  const auto append = [&](uint64_t count, bool sync) {
    LogStep step{.sync = sync, .entries = std::vector(count, make_entry(1, 1, kItemBytes))};
    return repeat_briefly(2000, [&](uint64_t) {
      for (Entry& e : step.entries) e.id.index = ++last;
      expect_ok("write", log.step(step));
    });
  };
  const Rate single = append(1, true);
  figure("synced writes of 1 entry", single.per_second, "per second");
  figure("syncs for each synced write", single.syncs_per_call, "calls");
  figure("synced writes of 64 entries", append(kItemsPerCall, true).per_second, "per second");
  const Rate unsynced = append(1, false);
  figure("unsynced writes of 1 entry", unsynced.per_second, "per second");
  figure("syncs for each unsynced write", unsynced.syncs_per_call, "calls");
  std::vector<Entry> got;
  const Rate reads = repeat_briefly(5000, [&](uint64_t i) {
    expect_ok("read",
              log.read(1 + i * 7919 % (last - kItemsPerCall), kItemsPerCall, kUnlimited, &got));
  });
  figure("reads of 64 entries", reads.per_second, "per second");
}

// Consecutive numbers give keys that are far apart.
std::string scattered_key(uint64_t i) {
  return "key" + show(i * 2654435761u % 1'000'000'007);
}

void state_speed(Context& c) {
  StateDriver state(c);
  uint64_t keys = 0;
  const auto write = [&](uint64_t count, bool sync) {
    Batch batch{std::vector(count, put("", make_entry(1, 1, kItemBytes).data)), {}, "", sync};
    return repeat_briefly(1000, [&](uint64_t) {
      for (Op& op : batch.ops) op.key = scattered_key(keys++);
      batch.at = {1, keys};
      state.apply(batch);
    });
  };
  figure("synced writes of 1 pair", write(1, true).per_second, "per second");
  const Rate unsynced = write(kItemsPerCall, false);
  figure("unsynced writes of 64 pairs", unsynced.per_second, "per second");
  figure("syncs for each unsynced write", unsynced.syncs_per_call, "calls");
  figure("pairs in the state", static_cast<double>(keys), "pairs");
  const Rate gets = repeat_briefly(100'000, [&](uint64_t i) {
    KIT_REQUIRE(ViewDriver(state).get(scattered_key(i * 7919 % keys)),
                "view_get did not find a key that was written");
  });
  figure("gets, each in a new view", gets.per_second, "per second");
  const Rate scans = repeat_briefly(100, [&](uint64_t) { ViewDriver(state).scan({}); });
  figure("pairs scanned", scans.per_second * static_cast<double>(keys), "per second");
}

}  // namespace

void add_perf_cases(Suite& suite) {
  suite.add({
      {"log-speed", "Measures writes and reads of entries with 256 bytes.", kPerf, kLog, log_speed},
      {"state-speed", "Measures writes, gets and scans of values with 256 bytes.", kPerf, kState,
       state_speed},
  });
}

}  // namespace kvstore::check
