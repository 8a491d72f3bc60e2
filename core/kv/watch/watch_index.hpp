// Finds the watchers of a key: a hash table for single keys and an interval tree for ranges.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "base/function_ref.hpp"
#include "kv/range.hpp"

namespace kvstore::kv {

struct Watcher;

// With n distinct ranges, a lookup costs one hash, approximately log n steps, and one step per
// matching range.  Watchers of the same range share a node.  After ranges are added or removed, the
// next lookup rebuilds the tree in O(n).
//
// Not thread-safe.
class WatchIndex {
 public:
  // The index does not own the watcher.  Pass the same range to add() and remove().
  void add(const Range& range, Watcher* watcher);
  void remove(const Range& range, Watcher* watcher);
  bool empty() const { return keys_.empty() && ranges_.empty(); }

  // Calls visit(watcher) for each watcher whose range contains the key.  The visitor must not add
  // or remove watchers.
  void match(Bytes key, FunctionRef<void(Watcher*)> visit);

 private:
  using Watchers = std::vector<Watcher*>;
  struct Hash {
    using is_transparent = void;
    size_t operator()(Bytes key) const { return std::hash<Bytes>()(key); }
  };
  // A range, augmented with a bound for skipping subtrees.
  struct Node {
    Bytes lower;
    Bytes upper;    // empty: unbounded
    Bytes highest;  // the subtree's highest upper bound; empty: unbounded
    const Watchers* watchers;
  };

  void rebuild();
  Bytes fill_highest(size_t begin, size_t end);
  void stab(size_t begin, size_t end, Bytes key, FunctionRef<void(Watcher*)> visit) const;

  std::unordered_map<std::string, Watchers, Hash, std::equal_to<>> keys_;
  std::map<std::pair<std::string, std::string>, Watchers> ranges_;  // by lower and upper bound
  // ranges_ in order, as a tree: the root of begin..end is in its middle.
  std::vector<Node> nodes_;
  bool stale_ = false;
};

}  // namespace kvstore::kv
