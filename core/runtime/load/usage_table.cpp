#include "runtime/load/usage_table.hpp"

#include <algorithm>

namespace kvstore::node::runtime {

Usage& Usage::operator+=(const Usage& other) {
  calls += other.calls;
  bytes += other.bytes;
  time_ns += other.time_ns;
  refused += other.refused;
  return *this;
}

void UsageTable::add(Bytes label, const Usage& usage) {
  if (const auto row = rows_.find(label); row != rows_.end()) {
    row->second += usage;
    return;
  }
  if (rows_.size() == kRowsMax) drop_small_rows();
  rows_.emplace(label, usage);
}

void UsageTable::add(const UsageTable& other) {
  for (const auto& [label, usage] : other.rows_) add(label, usage);
}

std::vector<std::pair<std::string, Usage>> UsageTable::largest(Usage::Measure by,
                                                               size_t count) const {
  std::vector<const Rows::value_type*> all;
  for (const auto& row : rows_) all.push_back(&row);
  const auto end = all.begin() + static_cast<ptrdiff_t>(std::min(count, all.size()));
  std::ranges::nth_element(all, end, std::greater(), [by](auto* row) { return row->second.*by; });
  std::vector<std::pair<std::string, Usage>> out;
  for (auto row = all.begin(); row != end; ++row) out.emplace_back(**row);
  return out;
}

void UsageTable::drop_small_rows() {
  Rows kept(kRowsMax);
  for (const Usage::Measure by : {&Usage::calls, &Usage::bytes, &Usage::time_ns}) {
    for (auto& row : largest(by, kKeptRows)) kept.insert(std::move(row));
  }
  rows_ = std::move(kept);
}

}  // namespace kvstore::node::runtime
