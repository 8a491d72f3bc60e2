// Key ranges and pagination cursors for list requests.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include <kvstore/abi/api.h>

namespace kvstore::http {

// The keys with lower <= key < upper. Without `upper`, the range has no upper bound.
struct KeyRange {
  std::string lower;
  std::optional<std::string> upper;
  bool reverse = false;

  static KeyRange of_prefix(std::string_view prefix);

  // Shrinks the range to the keys that follow `last` in scan order.
  void continue_after(std::string_view last);
  // Shrinks the range to the keys that follow all keys with this prefix in scan order. Returns
  // false if there can be none. The range must not be scanned after that.
  bool continue_after_prefix(std::string_view prefix);
  // Shrinks the range to the keys not yet scanned. `cursor` comes from kvs_engine.scan.
  void continue_from(std::string_view cursor);

  // Borrows this object's strings.
  kvs_range to_abi() const;
  bool operator==(const KeyRange&) const = default;
};

// A cursor carries the last key delivered and a fingerprint of the range it belongs to, so that it
// cannot be used with another one. Opaque to clients, safe in URLs.
std::string encode_cursor(const KeyRange& range, std::string_view last_key);
// Returns the last key delivered, or nullopt if `text` is not a cursor for this range.
std::optional<std::string> decode_cursor(const KeyRange& range, std::string_view text);

}  // namespace kvstore::http
