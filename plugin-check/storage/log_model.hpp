// The reference model of a log, which plugins are compared with.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "kit/kit.hpp"

namespace kvstore::check {

struct Entry {
  kvs_log_id id{};
  uint32_t kind = 0;
  uint32_t crc32c = 0;
  std::string data;
  friend bool operator==(const Entry& a, const Entry& b) {
    return a.id == b.id && a.kind == b.kind && a.crc32c == b.crc32c && a.data == b.data;
  }
};

// One step of the log's writer.
struct LogStep {
  enum Kind { kWrite, kCompact, kReset } kind = kWrite;
  bool sync = false;
  std::optional<kvs_hard_state> hard{};
  std::optional<uint64_t> truncate_from{};
  std::vector<Entry> entries{};
  kvs_log_id id{};           // for kCompact and kReset
  uint32_t other_flags = 0;  // added to the flags of a write

  bool durable_on_return() const { return kind == kReset || (kind == kWrite && sync); }
};

struct LogModel {
  kvs_hard_state hard{};
  kvs_log_id base{};
  std::deque<Entry> entries;

  kvs_log_id last() const { return entries.empty() ? base : entries.back().id; }
  uint64_t term(uint64_t index) const {
    return index == base.index ? base.term : entries.at(index - base.index - 1).id.term;
  }
  void apply(const LogStep& step);
  // Applies the first `parts` of a write's parts: hard state, truncation, each entry.
  void apply_parts(const LogStep& step, size_t parts);
  static size_t part_count(const LogStep& step);
};

// "write(SYNC, entries 4..7)"
std::string describe(const LogStep& step);

// Each difference() describes how `found` differs from `expected`, or returns "".
std::string difference(const Entry& expected, const Entry& found);

// The base of `found` may be as old as `oldest_base`, because a compaction may be lost.
std::string difference(const LogModel& expected, const LogModel& found, uint64_t oldest_base);

// Fails the case with `prefix` and the difference, if there is one.
inline void expect_no_difference(const std::string& difference, const std::string& prefix = {}) {
  KIT_REQUIRE(difference.empty(), prefix + difference);
}

// Entries with content derived from their position.
Entry make_entry(uint64_t term, uint64_t index, size_t bytes, uint64_t salt = 0);

}  // namespace kvstore::check
