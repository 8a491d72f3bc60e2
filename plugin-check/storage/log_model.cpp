#include "log_model.hpp"

#include <algorithm>

namespace kvstore::check {
namespace {

std::string text(const kvs_hard_state& hard) {
  return "{term " + show(hard.term) + ", voted_for " + show(hard.voted_for) + ", commit " +
         show(hard.commit) + "}";
}

}  // namespace

size_t LogModel::part_count(const LogStep& step) {
  return (step.hard.has_value() ? 1 : 0) + (step.truncate_from.has_value() ? 1 : 0) +
         step.entries.size();
}

void LogModel::apply_parts(const LogStep& step, size_t parts) {
  if (step.hard.has_value() && parts > 0) {
    hard = *step.hard;
    --parts;
  }
  if (step.truncate_from.has_value() && parts > 0) {
    while (last().index >= *step.truncate_from) entries.pop_back();
    --parts;
  }
  for (size_t i = 0; i < std::min(parts, step.entries.size()); ++i) {
    entries.push_back(step.entries[i]);
  }
}

void LogModel::apply(const LogStep& step) {
  if (step.kind == LogStep::kWrite) {
    apply_parts(step, part_count(step));
  } else if (step.kind == LogStep::kReset) {
    entries.clear();
    base = step.id;
  } else if (step.id.index > base.index) {
    while (!entries.empty() && entries.front().id.index <= step.id.index) entries.pop_front();
    base = step.id;
  }
}

std::string describe(const LogStep& step) {
  if (step.kind != LogStep::kWrite) {
    return (step.kind == LogStep::kCompact ? "compact(" : "reset(") + show(step.id) + ")";
  }
  std::string parts = step.sync ? "SYNC" : "not synced";
  if (step.hard) parts += ", hard state " + text(*step.hard);
  if (step.truncate_from) parts += ", truncate_from " + show(*step.truncate_from);
  if (!step.entries.empty()) parts += ", entry " + show(step.entries.front().id);
  if (step.entries.size() > 1) parts += " to " + show(step.entries.back().id);
  return "write(" + parts + ")";
}

std::string difference(const Entry& expected, const Entry& found) {
  if (expected == found) return {};
  const auto text = [](const Entry& e) {
    return show(e.id) + " with kind " + show(e.kind) + ", crc32c " + show(e.crc32c) + " and data " +
           show(e.data);
  };
  return "read delivered the entry " + text(found) + ", expected " + text(expected);
}

std::string difference(const LogModel& expected, const LogModel& found, uint64_t oldest_base) {
  const kvs_hard_state& a = expected.hard;
  const kvs_hard_state& b = found.hard;
  if (a.term != b.term || a.voted_for != b.voted_for || a.commit != b.commit) {
    return "the hard state is " + text(b) + ", expected " + text(a);
  }
  if (expected.last() != found.last()) {
    return "the log ends at " + show(found.last()) + ", expected " + show(expected.last());
  }
  const bool older = found.base.index < expected.base.index && found.base.index >= oldest_base;
  if (found.base != expected.base && !older) {
    return "the base is " + show(found.base) + ", expected " + show(expected.base);
  }
  for (const Entry& e : expected.entries) {
    const Entry& f = found.entries.at(e.id.index - found.base.index - 1);
    if (!(e == f)) return difference(e, f);
  }
  return {};
}

Entry make_entry(uint64_t term, uint64_t index, size_t bytes, uint64_t salt) {
  Entry e;
  e.id = {term, index};
  e.kind = static_cast<uint32_t>(1 + (index + salt) % 7);
  e.crc32c = static_cast<uint32_t>(index * 2654435761u ^ term ^ salt);
  e.data.resize(bytes);
  uint64_t x = index * 0x9E3779B97F4A7C15u + term * 31 + salt;
  for (char& c : e.data) {
    x = x * 6364136223846793005u + 1442695040888963407u;
    c = static_cast<char>(x >> 56);
  }
  return e;
}

}  // namespace kvstore::check
