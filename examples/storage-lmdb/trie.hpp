// Ordered tables with keys of any length, although an LMDB key has at most 511 bytes.
//
// A table is a trie of key chunks.  Each node of the trie has a number, and two kinds of records:
//
//   leaf:  node, the last 0..kChunkBytes bytes of a key  ->  the value
//   link:  node, kChunkBytes bytes of longer keys, '+'   ->  the node that holds their remainders
//
// LMDB sorts the records of a node in the order of the keys that they stand for.  The root node of
// a table is the table's number, so a short key is a single record.  Only a root can be empty.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <kvstore/abi/state.h>

#include "database.hpp"

namespace lmdb::trie {

constexpr size_t kNodeBytes = sizeof(uint64_t);
constexpr size_t kLinkBytes = 511;
constexpr size_t kChunkBytes = kLinkBytes - kNodeBytes - 1;
// Belongs to no table, and is free for other records.  New nodes get higher numbers.
constexpr uint64_t kReservedNode = KVS_STATE_TABLES;

// Returns the LMDB key of the leaf or link in `node` for the remainder of a key.
inline std::string record_key(uint64_t node, std::string_view rest) {
  std::string key = big_endian(node).append(rest.substr(0, kChunkBytes));
  if (rest.size() > kChunkBytes) key += '+';
  return key;
}

inline uint64_t node_of(std::string_view record_key) {
  uint64_t node = 0;
  for (const char c : record_key.substr(0, kNodeBytes)) node = node << 8 | static_cast<uint8_t>(c);
  return node;
}

// A node, and the links that lead to it from the root.
struct Path {
  // Follows the links of `key` as far as they exist, and removes their chunks from `key`.
  void descend(const Transaction& txn, std::string_view& key) {
    while (key.size() > kChunkBytes) {
      std::string link = record_key(node, key);
      const auto child = txn.find(link);
      if (!child) return;
      enter(std::move(link), txn.decode<uint64_t>(*child));
      key.remove_prefix(kChunkBytes);
    }
  }
  void enter(std::string link, uint64_t child) {
    links.push_back(std::move(link));
    node = child;
  }
  // Moves to the parent, and returns its link to the node that was left.
  std::string leave() {
    std::string link = std::move(links.back());
    links.pop_back();
    node = node_of(link);
    return link;
  }

  uint64_t node;
  std::vector<std::string> links = {};
};

inline std::optional<std::string_view> find(const Transaction& txn, uint32_t table,
                                            std::string_view key) {
  Path path{table};
  path.descend(txn, key);
  return txn.find(record_key(path.node, key));
}

inline void put(Transaction& txn, uint32_t table, std::string_view key, std::string_view value) {
  Path path{table};
  path.descend(txn, key);
  uint64_t node = path.node;
  if (key.size() > kChunkBytes) {
    Cursor cursor(txn);
    uint64_t newest =
        cursor.last() ? std::max(node_of(cursor.key()), kReservedNode) : kReservedNode;
    for (; key.size() > kChunkBytes; key.remove_prefix(kChunkBytes)) {
      txn.put(record_key(node, key), bytes_of(++newest));
      node = newest;
    }
  }
  txn.put(record_key(node, key), value);
}

inline bool is_empty(const Transaction& txn, uint64_t node) {
  Cursor cursor(txn);
  return !cursor.seek_at_or_after(big_endian(node)) || node_of(cursor.key()) != node;
}

inline void erase(Transaction& txn, uint32_t table, std::string_view key) {
  Path path{table};
  path.descend(txn, key);
  txn.erase(record_key(path.node, key));
  while (!path.links.empty() && is_empty(txn, path.node)) txn.erase(path.leave());
}

// Visits the pairs of a table in either direction.  It holds one path, whatever the number of keys.
// A change to the database invalidates it.
class Iterator {
 public:
  // Starts at the first key at or after `bound`.  In reverse, starts at the last key before it.
  // Without a bound, it visits the whole table.
  Iterator(const Transaction& txn, uint32_t table, std::optional<std::string_view> bound,
           bool reverse)
      : txn_(txn), cursor_(txn), path_{table}, reverse_(reverse) {
    if (bound) path_.descend(txn, *bound);
    settle(bound ? seek(record_key(path_.node, *bound)) : seek_start_of_node());
  }

  bool valid() const { return valid_; }
  const std::string& key() const { return key_; }
  std::string_view value() const { return cursor_.value(); }
  void advance() { settle(step()); }

 private:
  bool seek(std::string_view record) {
    return reverse_ ? cursor_.seek_before(record) : cursor_.seek_at_or_after(record);
  }
  bool seek_start_of_node() { return seek(big_endian(reverse_ ? path_.node + 1 : path_.node)); }
  bool step() { return reverse_ ? cursor_.previous() : cursor_.next(); }

  // Moves on from the cursor's record, if there is one, until it reaches a leaf or the end.
  void settle(bool has_record) {
    for (;;) {
      valid_ = has_record && node_of(cursor_.key()) == path_.node;
      if (valid_ && cursor_.key().size() < kLinkBytes) break;
      if (valid_) {
        path_.enter(std::string(cursor_.key()), txn_.decode<uint64_t>(cursor_.value()));
        has_record = seek_start_of_node();
      } else if (!path_.links.empty()) {
        has_record = cursor_.seek_at_or_after(path_.leave()) && step();
      } else {
        return;
      }
    }
    key_.clear();
    for (const std::string& link : path_.links) key_.append(link, kNodeBytes, kChunkBytes);
    key_.append(cursor_.key().substr(kNodeBytes));
  }

  const Transaction& txn_;
  Cursor cursor_;
  Path path_;
  const bool reverse_;
  bool valid_ = false;
  std::string key_;
};

// Erases the keys with lower <= key < upper.  An empty `upper` is the end of the table.
inline void erase_range(Transaction& txn, uint32_t table, std::string_view lower,
                        std::string_view upper) {
  for (;;) {
    const Iterator first(txn, table, lower, /*reverse=*/false);
    if (!first.valid() || (!upper.empty() && first.key() >= upper)) return;
    erase(txn, table, first.key());
  }
}

}  // namespace lmdb::trie
