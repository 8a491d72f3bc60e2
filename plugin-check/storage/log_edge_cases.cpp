// Cases about compaction, reset and the windows of read().
#include "log_driver.hpp"

namespace kvstore::check {
namespace {

void compact_positions(Context& c) {
  for (uint64_t upto : {1u, 5u, 9u, 10u}) {
    MirroredLog log(c, "log" + std::to_string(upto));
    log.append(5, 1);
    log.append(5, 2);
    log.vote(3, 1);
    log.compact(upto);
    log.check_after_reopen();
    log.append(3, 3);
    log.check_after_reopen();
  }
}

void compact_repeatedly(Context& c) {
  MirroredLog log(c);
  log.append(10, 1);
  log.compact(4);
  log.compact(4);
  log.check();
  log.compact(2);  // backwards: nothing happens
  log.check_after_reopen();
  log.compact(10);
  log.check_after_reopen();
  log.compact(10);
  log.append(5, 2);
  log.compact(12);
  log.check_after_reopen();
}

void compact_beyond_last(Context& c) {
  MirroredLog log(c);
  log.refuse({.kind = LogStep::kCompact, .id = {1, 1}}, KVS_E_INVALID);
  log.append(5, 1);
  log.refuse({.kind = LogStep::kCompact, .id = {1, 6}}, KVS_E_INVALID);
  log.check_after_reopen();
}

void compact_wrong_term(Context& c) {
  MirroredLog log(c);
  log.append(5, 2);
  log.refuse({.kind = LogStep::kCompact, .id = {1, 3}}, KVS_E_INVALID);
  log.refuse({.kind = LogStep::kCompact, .id = {3, 5}}, KVS_E_INVALID);
}

// Compacts more entries than one call removes, to exercise lazy deletion.
void compact_many(Context& c) {
  MirroredLog log(c);
  for (int i = 0; i < 10; ++i) log.append(2000, 1, 8, false);
  log.compact(19990);
  log.check_after_reopen();
  for (int i = 0; i < 30; ++i) log.append(5, 2, 8, false);
  log.compact(20100);
  log.check_after_reopen();
  for (int i = 0; i < 30; ++i) log.append(200, 2, 8, false);
  log.compact(26000);
  log.check_after_reopen();
}

void compact_then_truncate(Context& c) {
  MirroredLog log(c);
  log.append(20, 1);
  log.compact(10);
  log.truncate(11, 0, 0);
  log.check_after_reopen();
  log.append(5, 4);
  log.compact(12);
  log.truncate(14, 3, 5);
  log.check_after_reopen();
}

void reset_positions(Context& c) {
  MirroredLog log(c);
  log.vote(6, 3);
  log.append(10, 6);
  log.reset(7, 100);  // ahead
  log.check_after_reopen();
  log.append(5, 7);
  log.reset(7, 103);  // inside
  log.check_after_reopen();
  log.append(2, 8);
  log.reset(2, 50);  // behind
  log.check_after_reopen();
  log.append(60, 2);
  log.check_after_reopen();
  log.reset(0, 0);
  log.check_after_reopen();
  log.append(3, 1);
  log.check_after_reopen();
}

void reset_after_many(Context& c) {
  MirroredLog log(c);
  for (int round = 1; round <= 4; ++round) {
    const auto term = static_cast<uint64_t>(round);
    for (int i = 0; i < 5; ++i) log.append(1000, term, 4, false);
    log.compact(log.model.base.index + 10);
    log.reset(term, log.model.last().index + 500 - 300 * term);
    log.append(50, term, 4);
  }
  log.check_after_reopen();
  for (int i = 0; i < 100; ++i) log.append(10, 9, 4, false);
  log.check_after_reopen();
}

// Requires a read to return `status` after it has delivered `count` entries.
void expect_read(MirroredLog& log, uint64_t first, uint64_t max_count, uint64_t max_bytes,
                 kvs_status status, size_t count) {
  const auto limit = [](uint64_t n) { return n == kUnlimited ? "UINT64_MAX" : show(n); };
  const Step step("read(first " + limit(first) + ", max_count " + limit(max_count) +
                  ", max_bytes " + limit(max_bytes) + ") in a log with the entries " +
                  show(log.model.base.index + 1) + ".." + show(log.model.last().index));
  std::vector<Entry> got;
  expect_status("the call", log.driver.read(first, max_count, max_bytes, &got), status);
  expect_equal("the number of entries delivered", got.size(), count);
  for (size_t i = 0; i < got.size(); ++i) {
    expect_no_difference(
        difference(log.model.entries[first - log.model.base.index - 1 + i], got[i]));
  }
}

void read_windows(Context& c) {
  MirroredLog log(c);
  log.append(20, 1, 100);
  log.compact(5);
  const Step step("each entry has 100 bytes");
  expect_read(log, 6, kUnlimited, kUnlimited, KVS_OK, 15);
  expect_read(log, 6, 1, kUnlimited, KVS_OK, 1);
  expect_read(log, 6, 14, kUnlimited, KVS_OK, 14);
  expect_read(log, 20, 10, kUnlimited, KVS_OK, 1);
  expect_read(log, 10, 3, kUnlimited, KVS_OK, 3);
  for (uint64_t bytes : {0u, 1u, 99u, 100u, 199u})
    expect_read(log, 7, kUnlimited, bytes, KVS_OK, 1);
  expect_read(log, 7, kUnlimited, 200, KVS_OK, 2);
  expect_read(log, 7, kUnlimited, 350, KVS_OK, 3);
  expect_read(log, 7, 2, 350, KVS_OK, 2);
  for (uint64_t first : {0u, 1u, 5u})
    expect_read(log, first, kUnlimited, kUnlimited, KVS_E_COMPACTED, 0);
  for (uint64_t first : {uint64_t{21}, uint64_t{22}, uint64_t{1} << 40, kUnlimited}) {
    expect_read(log, first, kUnlimited, kUnlimited, KVS_E_END, 0);
  }
}

void read_mixed_sizes(Context& c) {
  MirroredLog log(c);
  for (size_t bytes : {0u, 0u, 500u, 10u, 0u, 300u}) log.append(1, 1, bytes);
  const Step step("the entries have 0, 0, 500, 10, 0 and 300 bytes");
  expect_read(log, 1, kUnlimited, 400, KVS_OK, 2);
  expect_read(log, 3, kUnlimited, 400, KVS_OK, 1);
  expect_read(log, 4, kUnlimited, 310, KVS_OK, 3);
}

struct StopAfter {
  int left;
  kvs_status with;
};
kvs_status stop_after(void* ctx, const kvs_entry*) noexcept {
  auto& s = *static_cast<StopAfter*>(ctx);
  return --s.left > 0 ? KVS_OK : s.with;
}

void sink_stops_read(Context& c) {
  MirroredLog log(c);
  log.append(10, 1);
  for (kvs_status with : {KVS_E_CANCELLED, KVS_E_NO_MEMORY, KVS_E_INTERNAL}) {
    StopAfter s{3, with};
    const Step step("the sink returns " + status_name(with) + " for the third entry");
    expect_call("read", with, log.driver.api().read, log.driver.handle(), uint64_t{1}, kUnlimited,
                kUnlimited, stop_after, &s);
    expect_equal("the number of calls of the sink", 3 - s.left, 3);
  }
  // An error from the sink does not affect the log.
  log.append(1, 1);
  log.check();
}

void term_lookups(Context& c) {
  MirroredLog log(c);
  for (uint64_t term = 1; term <= 9; ++term) log.append(3, term);
  log.compact(8);
  const Step step("the base has index 8, and the last entry 27");
  for (uint64_t index : {0u, 7u}) log.driver.term(index, KVS_E_COMPACTED);
  for (uint64_t index : {uint64_t{28}, kUnlimited}) log.driver.term(index, KVS_E_END);
  log.check_after_reopen();
}

}  // namespace

void add_log_edge_cases(Suite& suite) {
  suite.add({
      {"log-compact-positions", "compact discards the entries up to and including its argument.",
       kMust, kLog, compact_positions},
      {"log-compact-repeatedly", "A compaction at or below the base returns OK and does nothing.",
       kMust, kLog, compact_repeatedly},
      {"log-compact-beyond-last-is-refused", "A compaction beyond the last entry is INVALID.",
       kMust, kLog, compact_beyond_last},
      {"log-compact-wrong-term-is-refused",
       "A compaction whose term is not that of the entry is INVALID.", kMust, kLog,
       compact_wrong_term},
      {"log-compact-many", "Readers see the whole of a large compaction as soon as it returns.",
       kMust, kLog, compact_many},
      {"log-compact-then-truncate", "A log can be truncated down to its base, and then grow again.",
       kMust, kLog, compact_then_truncate},
      {"log-reset-positions", "reset moves the log to any position, and keeps only the hard state.",
       kMust, kLog, reset_positions},
      {"log-reset-after-many", "Entries from before a reset never reappear.", kMust, kLog,
       reset_after_many},
      {"log-read-windows",
       "read keeps its limits, and returns COMPACTED or END outside the entries.", kMust, kLog,
       read_windows},
      {"log-read-mixed-sizes",
       "max_bytes counts only data, and only the first entry may exceed it.", kMust, kLog,
       read_mixed_sizes},
      {"log-sink-stops-read",
       "A sink's error ends the read, is returned, and does not poison the log.", kMust, kLog,
       sink_stops_read},
      {"log-term-lookups",
       "term answers for the base and every entry, and is COMPACTED or END outside them.", kMust,
       kLog, term_lookups},
  });
}

}  // namespace kvstore::check
