#include "migration/etcd/bolt_writer.hpp"

#include <span>
#include <utility>

#include "base/assert.hpp"
#include "base/codec.hpp"
#include "migration/etcd/format.hpp"

namespace kvstore::etcd {
namespace {

// A leaf of several pages wastes less space at its end.  bbolt splits it when it changes.
constexpr uint64_t kLeafBytes = 30 << 10;
// With the keys of revisions, such a branch fits in a page.
constexpr size_t kBranchChildren = 118;
constexpr uint32_t kBucketElement = 1;
constexpr uint64_t kFreeListPageNumber = 2;

void append_page_header(uint64_t page, uint32_t kind, uint64_t count, uint64_t pages,
                        std::string* out) {
  Encoder e(out);
  e.u64(page);
  e.u32(static_cast<uint32_t>(kind | count << 16));
  e.u32(static_cast<uint32_t>(pages - 1));
}

std::string bucket_header(uint64_t root) {
  std::string header;
  Encoder(&header).u64(root);
  header.resize(kBucketHeaderBytes);
  return header;
}

}  // namespace

void BoltWriter::add(Bytes key, Bytes value, uint64_t more_bytes) {
  end_entry();
  missing_bytes_ = value.size() + more_bytes;
  leaf_.push_back({std::string(key), missing_bytes_});
  leaf_data_ += key;
  // A large value is always the last of its leaf, so it needs no buffer.
  if (leaf_.size() * kElementBytes + leaf_data_.size() + missing_bytes_ >= kLeafBytes) write_leaf();
  append(value);
}

void BoltWriter::append(Bytes piece) {
  KVS_ASSERT(piece.size() <= missing_bytes_);
  missing_bytes_ -= piece.size();
  (leaf_.empty() ? out_ : leaf_data_) += piece;
}

void BoltWriter::end_entry() {
  KVS_ASSERT(missing_bytes_ == 0);
  end_node();
  for (size_t level = 0; level < levels_.size(); ++level) {
    // Two children remain for the last branch: bbolt panics when it rebalances an only child.
    if (levels_[level].size() == kBranchChildren + 2) write_branch(level, kBranchChildren);
  }
}

void BoltWriter::end_bucket(Bytes name) {
  if (!leaf_.empty() || levels_[0].empty()) write_leaf();
  end_entry();
  for (size_t level = 0; levels_[level].size() > 1; ++level)
    write_branch(level, levels_[level].size());
  roots_[std::string(name)] = levels_.back()[0].number;
  levels_.assign(1, {});
}

std::string BoltWriter::finish() {
  const uint64_t root = pages_;
  for (const auto& [name, page] : roots_) add(name, bucket_header(page));
  KVS_ASSERT(pages_ == root);  // the buckets fit in one leaf
  write_leaf(kBucketElement);
  end_node();
  std::string first;
  for (uint64_t page = 0; page < kFreeListPageNumber; ++page) {
    std::string meta;
    Encoder e(&meta);
    for (const uint32_t number : {kBoltMagic, kBoltFormat, uint32_t{kPageBytes}, /*flags*/ 0U})
      e.u32(number);
    e.raw(bucket_header(root));
    for (const uint64_t number : {kFreeListPageNumber, pages_, /*transaction*/ page}) e.u64(number);
    e.u64(fnv1a(meta));
    append_page_header(page, kMetaPage, 0, 1, &first);
    first.append(meta).resize((page + 1) * kPageBytes);
  }
  append_page_header(kFreeListPageNumber, kFreeListPage, 0, 1, &first);
  first.resize((kFreeListPageNumber + 1) * kPageBytes);
  return first;
}

// Returns the first page of the node.
uint64_t BoltWriter::begin_node(uint32_t kind, uint64_t count, uint64_t data_bytes) {
  const uint64_t node_bytes = kPageHeaderBytes + count * kElementBytes + data_bytes;
  const uint64_t pages = (node_bytes + kPageBytes - 1) / kPageBytes;
  padding_bytes_ = pages * kPageBytes - node_bytes;
  append_page_header(pages_, kind, count, pages, &out_);
  return std::exchange(pages_, pages_ + pages);
}

void BoltWriter::end_node() {
  out_.append(std::exchange(padding_bytes_, 0), '\0');
}

// Leaves the node open for the missing bytes of its last value.
void BoltWriter::write_leaf(uint32_t flags) {
  const uint64_t page = begin_node(kLeafPage, leaf_.size(), leaf_data_.size() + missing_bytes_);
  uint64_t distance = leaf_.size() * kElementBytes;
  for (const auto& [key, value_bytes] : leaf_) {
    for (const uint64_t number : {uint64_t{flags}, distance, uint64_t{key.size()}, value_bytes})
      Encoder(&out_).u32(static_cast<uint32_t>(number));
    distance = distance + key.size() + value_bytes - kElementBytes;
  }
  out_ += leaf_data_;
  levels_[0].push_back({leaf_.empty() ? "" : leaf_[0].key, page});
  leaf_.clear();
  leaf_data_.clear();
}

// Writes the parent of the first `count` nodes of a level.
void BoltWriter::write_branch(size_t level, size_t count) {
  if (level + 1 == levels_.size()) levels_.emplace_back();
  std::vector<Element>& nodes = levels_[level];
  std::string table, keys;
  Encoder e(&table);
  for (const auto& [key, page] : std::span(nodes).first(count)) {
    e.u32(static_cast<uint32_t>(count * kElementBytes - table.size() + keys.size()));
    e.u32(static_cast<uint32_t>(key.size()));
    e.u64(page);
    keys += key;
  }
  levels_[level + 1].push_back({nodes[0].key, begin_node(kBranchPage, count, keys.size())});
  out_.append(table).append(keys);
  end_node();
  nodes.erase(nodes.begin(), nodes.begin() + static_cast<ptrdiff_t>(count));
}

}  // namespace kvstore::etcd
