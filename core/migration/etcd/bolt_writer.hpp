// Writes a file of bbolt, etcd's storage engine, as a stream.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/bytes.hpp"

namespace kvstore::etcd {

// Builds each tree from its leaves upwards, and keeps one node of each level in memory.
// Lifecycle: for each bucket, add its entries in the order of their keys, and call end_bucket().
// Then call finish().
class BoltWriter {
 public:
  static constexpr uint64_t kPageBytes = 4096;

  // Appends the pages to `out`, which the caller may empty at any time.
  explicit BoltWriter(std::string* out) : out_(*out) {}

  // If `more_bytes` is not 0, calls of append() must supply this rest of the value.
  void add(Bytes key, Bytes value, uint64_t more_bytes = 0);
  void append(Bytes piece);
  void end_bucket(Bytes name);
  // Returns the pages that must precede all output.  They depend on its size.
  std::string finish();
  // The size of the file so far, including these first pages.
  uint64_t bytes() const { return pages_ * kPageBytes; }

 private:
  struct Element {
    std::string key;
    uint64_t number = 0;  // in a leaf, the size of the value; in a branch, the child's page
  };

  uint64_t begin_node(uint32_t kind, uint64_t count, uint64_t data_bytes);
  void end_node();
  void write_leaf(uint32_t flags = 0);
  void write_branch(size_t level, size_t count);
  void end_entry();

  std::string& out_;
  uint64_t pages_ = 3;  // two meta pages and the free list come first
  uint64_t padding_bytes_ = 0;
  std::vector<Element> leaf_;
  std::string leaf_data_;
  uint64_t missing_bytes_ = 0;                   // of the last value
  std::vector<std::vector<Element>> levels_{1};  // the nodes without a parent, leaves first
  std::map<std::string, uint64_t> roots_;        // of the buckets
};

}  // namespace kvstore::etcd
