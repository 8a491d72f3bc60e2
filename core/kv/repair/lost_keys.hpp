// Decides which commands a state may still apply after copy_intact() has left something out.
#pragma once

#include <vector>

#include "kv/repair/intact_copy.hpp"
#include "kv/types.hpp"

namespace kvstore::kv {

// Returns true if the command unconditionally replaces or deletes all keys that `view` has lost
// there.
bool overwrites(const Command& command, const Loss& loss, View& view);

// In the copy, a lost key is absent, so a comparison could take the other branch.
class LostKeys {
 public:
  void add(const Loss& loss);
  // Call it for each command of the log, in order.  Returns false if that could write something
  // that it has not written in the original state.
  bool admits(const Command& command);

 private:
  bool admits_txn(const Txn& txn);
  bool touches(const Range& range) const;

  std::vector<Gap> gaps_;
  // A revision may have been skipped or added, or another record than a key is missing.
  bool is_skewed_ = false;
};

}  // namespace kvstore::kv
