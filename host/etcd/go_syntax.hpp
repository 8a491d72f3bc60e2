// Numbers and durations as Go's standard library reads them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace kvstore::host::etcd {

// Covers both int64 and uint64.
struct Integer {
  uint64_t magnitude = 0;
  bool is_negative = false;  // never for 0
};

// Accepts all that strconv.ParseInt does with base 0: "-1", "1_000", "0x10", and the octal "010".
// Go refuses "09"; here it is decimal.
std::optional<Integer> parse_go_integer(std::string text);

// Like time.ParseDuration.
std::optional<Integer> parse_go_duration_ns(std::string_view text);

}  // namespace kvstore::host::etcd
