// Builds the arguments of engine calls.  The ABI's structs borrow everything that they are given.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include <kvstore/abi/api.h>
#include <kvstore/abi/limits.h>
#include <kvstore/sdk/slice.hpp>
#include <kvstore/sdk/text/prefix.hpp>

namespace kvstore::sdk {

// A larger value is written with an Upload, and kvs_item.value does not contain it.
inline constexpr uint64_t kInlineValueBytesMax = 1 << 20;

// The limits of a server that is not configured otherwise.
inline constexpr kvs_limits kDefaultLimits{sizeof(kvs_limits), 0, 4096, 64 << 20, 128, 4096};

inline kvs_range one_key(std::string_view key) {
  return {slice(key), {}, KVS_RANGE_KEY, 0};
}

// `kind` is KVS_OP_PUT, KVS_OP_DELETE or KVS_OP_GET.
inline kvs_op key_op(uint32_t kind, std::string_view key, uint32_t flags = 0) {
  kvs_op op{};
  op.kind = kind;
  op.flags = flags;
  op.range = one_key(key);
  return op;
}

// Compares a number of the key, such as KVS_CMP_VERSION.  It is 0 if the key does not exist.
inline kvs_compare key_compare(std::string_view key, uint32_t target, uint32_t op,
                               uint64_t number) {
  return {target, op, one_key(key), {}, number, 0, {}};
}

inline kvs_txn make_txn(std::span<const kvs_compare> compares, std::span<const kvs_op> then_ops,
                        std::span<const kvs_op> else_ops = {}) {
  kvs_txn txn{};
  txn.struct_size = sizeof txn;
  txn.compares = compares.data();
  txn.compare_count = static_cast<uint32_t>(compares.size());
  txn.then_ops = then_ops.data();
  txn.then_count = static_cast<uint32_t>(then_ops.size());
  txn.else_ops = else_ops.data();
  txn.else_count = static_cast<uint32_t>(else_ops.size());
  return txn;
}

// `consistency` is a KVS_READ_*.  Revision 0 is the latest.
inline kvs_read_options read_options(uint32_t consistency, uint64_t revision = 0) {
  return {sizeof(kvs_read_options), consistency, revision, 0, 0};
}

// The keys with lower <= key < upper, and the order in which they are scanned.  Owns its bounds.
struct KeyRange {
  std::string lower;
  std::optional<std::string> upper;  // absent: unbounded
  bool reverse = false;

  static KeyRange of_prefix(std::string_view prefix) {
    KeyRange range{std::string(prefix), end_of_prefix(prefix)};
    if (range.upper == "") range.upper.reset();
    return range;
  }
  static KeyRange of(const kvs_range& range) {
    if (range.kind == KVS_RANGE_ALL) return {};
    if (range.kind == KVS_RANGE_PREFIX) return of_prefix(view(range.key));
    KeyRange keys{std::string(view(range.key)), std::nullopt};
    if (range.kind == KVS_RANGE_KEY) keys.upper = keys.lower + '\0';
    if (range.kind == KVS_RANGE_UNTIL) keys.upper = view(range.end);
    return keys;
  }

  // Shrinks the range to the keys that a scan has not examined.  `cursor` is the scan's result.
  void continue_from(std::string_view cursor) {
    if (reverse) {
      upper = cursor;
    } else {
      lower = cursor;
    }
  }
  // Shrinks the range to the keys that follow `last` in scan order.
  void continue_after(std::string_view last) {
    continue_from(last);
    if (!reverse) lower.push_back('\0');
  }
  // Shrinks the range to the keys that follow all keys with this prefix in scan order.  Returns
  // false if there can be none.  The range must not be scanned after that.
  bool continue_after_prefix(std::string_view prefix) {
    const std::string end = end_of_prefix(prefix);
    if (!reverse && end.empty()) return false;
    continue_from(reverse ? prefix : end);
    return !upper || lower < *upper;
  }

  kvs_range to_abi() const {
    if (upper) return {slice(lower), slice(*upper), KVS_RANGE_UNTIL, 0};
    return {slice(lower), {}, lower.empty() ? KVS_RANGE_ALL : KVS_RANGE_FROM, 0};
  }
  bool operator==(const KeyRange&) const = default;
};

}  // namespace kvstore::sdk
