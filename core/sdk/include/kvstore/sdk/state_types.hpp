// The arguments and sinks of the classes that state_table.hpp describes.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include <kvstore/abi/state.h>
#include <kvstore/sdk/slice.hpp>

namespace kvstore::sdk {

// The applied mark and the blob.
struct Applied {
  kvs_log_id at{};
  std::string meta;
};

// One atomic write.
struct Batch {
  std::span<const kvs_kv_op> ops;  // apply them in order
  kvs_log_id at;                   // the new applied mark
  std::string_view meta;           // the new blob; empty: keep the stored one
  bool sync;                       // the batch and all earlier ones must be durable on return
};

// The keys of an iterator: lower <= key < upper.  `upper` can be one byte longer than the longest
// key.
struct Range {
  uint32_t table = 0;
  std::string lower;
  std::optional<std::string> upper;  // nullopt: to the end of the table
  bool reverse = false;              // descending order
  bool keys_only = false;            // values are not needed, and PairSink drops them

  bool contains(std::string_view key) const { return key >= lower && (!upper || key < *upper); }
};

// Passes one value to the host, which copies it.
struct ValueSink {
  kvs_status operator()(std::string_view value) const {
    const kvs_slice s = slice(value);
    return sink(ctx, &s);
  }
  kvs_slice_sink sink;
  void* ctx;
};

// Passes the result for key i of get_many() to the host; nullopt means that the key is absent.
// Return a status other than OK from get_many() at once.
struct FoundSink {
  kvs_status operator()(size_t i, std::optional<std::string_view> value) const {
    const kvs_slice s = slice(value.value_or(""));
    return sink(ctx, static_cast<uint32_t>(i), value ? 1 : 0, &s);
  }
  kvs_found_sink sink;
  void* ctx;
};

// The first bytes of a value, and the size of the whole.  See kvs_head.
struct Head {
  std::string_view bytes;
  uint64_t value_bytes;
};

// Like FoundSink, for get_heads().
struct HeadSink {
  kvs_status operator()(size_t i, const std::optional<Head>& head) const {
    if (!head) return sink(ctx, static_cast<uint32_t>(i), nullptr);
    const kvs_head raw{keys[i], slice(head->bytes), head->value_bytes};
    return sink(ctx, static_cast<uint32_t>(i), &raw);
  }
  const kvs_slice* keys;
  kvs_head_sink sink;
  void* ctx;
};

// Copies the pairs of one call of iter_next() or iter_next_heads(), and applies its limits.
class PairSink {
 public:
  // Copies a pair, or returns false if it does not fit.  The first pair always fits.
  bool add(std::string_view key, std::string_view value) {
    if (keys_only_) value = {};
    if (!fits(key.size() + value.size())) return false;
    ends_.push_back(bytes_.append(key).size());
    ends_.push_back(bytes_.append(value).size());
    return true;
  }
  // Like add(), for a value that is not in memory.  If the pair fits, `read` gets a char* and must
  // write the `bytes` bytes of the value there.
  template <typename Read>
  bool add_read(std::string_view key, size_t bytes, Read read) {
    if (keys_only_) return add(key, {});
    if (!fits(key.size() + bytes)) return false;
    ends_.push_back(bytes_.append(key).size());
    bytes_.resize(bytes_.size() + bytes);
    ends_.push_back(bytes_.size());
    read(bytes_.data() + bytes_.size() - bytes);
    return true;
  }
  // Returns the value of pair `i` of this call, so that it can be written after add_read() instead.
  // Adding a pair invalidates the pointer.
  char* value_at(size_t i) { return bytes_.data() + ends_.at(2 * i); }
  // Like add(), in fill_heads().
  bool add_head(std::string_view key, const Head& head) {
    if (!add(key, head.bytes)) return false;
    value_sizes_.push_back(head.value_bytes);
    return true;
  }

  // The remaining functions are for the table.
  void reset(uint32_t cap, uint64_t bytes_max, bool keys_only) {
    if (bytes_.capacity() > kKeepBytes) std::string().swap(bytes_);
    bytes_.clear();
    ends_.clear();
    value_sizes_.clear();
    cap_ = cap;
    bytes_max_ = bytes_max;
    keys_only_ = keys_only;
  }
  // Writes pairs that point into this object, and returns their number.
  uint32_t export_to(kvs_pair* out) const {
    for (uint32_t i = 0; i < count(); ++i) out[i] = {part(2 * i), part(2 * i + 1)};
    return count();
  }
  uint32_t export_to(kvs_head* out) const {
    for (uint32_t i = 0; i < count(); ++i)
      out[i] = {part(2 * i), part(2 * i + 1), value_sizes_.at(i)};
    return count();
  }

 private:
  // A larger buffer is freed instead of reused.
  static constexpr size_t kKeepBytes = 1u << 20;

  uint32_t count() const { return static_cast<uint32_t>(ends_.size() / 2); }
  bool fits(uint64_t bytes) const {
    return count() == 0 ||
           (count() < cap_ && bytes_.size() < bytes_max_ && bytes <= bytes_max_ - bytes_.size());
  }
  kvs_slice part(size_t i) const {
    const size_t begin = i == 0 ? 0 : ends_[i - 1];
    return slice({bytes_.data() + begin, ends_[i] - begin});
  }

  std::string bytes_;
  std::vector<size_t> ends_;  // end offsets of key, value, key, value, ...
  std::vector<uint64_t> value_sizes_;
  uint32_t cap_ = 0;
  uint64_t bytes_max_ = 0;
  bool keys_only_ = false;
};

}  // namespace kvstore::sdk
