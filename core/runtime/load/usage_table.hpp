// Sums up usage by label in bounded memory, and keeps the labels with the most.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "base/bytes.hpp"

namespace kvstore::node::runtime {

struct Usage {
  using Measure = uint64_t Usage::*;

  uint64_t calls = 0;  // including the refused ones
  uint64_t bytes = 0;
  uint64_t time_ns = 0;
  uint64_t refused = 0;

  Usage& operator+=(const Usage& other);
};

// A full table keeps only the kKeptRows largest rows by each of calls, bytes and time.  A sum can
// thus be too low, but unlike in the Space-Saving algorithm, no label is blamed for another's
// usage. Not thread-safe.
class UsageTable {
 public:
  struct Hash : std::hash<Bytes> {
    using is_transparent = void;
  };
  using Rows = std::unordered_map<std::string, Usage, Hash, std::equal_to<>>;

  static constexpr size_t kRowsMax = 1'024;
  static constexpr size_t kKeptRows = 128;

  void add(Bytes label, const Usage& usage);
  void add(const UsageTable& other);
  const Rows& rows() const { return rows_; }
  // Returns at most `count` rows, in no particular order.
  std::vector<std::pair<std::string, Usage>> largest(Usage::Measure by, size_t count) const;

 private:
  void drop_small_rows();

  Rows rows_;
};

}  // namespace kvstore::node::runtime
