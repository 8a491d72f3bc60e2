// Checks that the files that the agent has stored are still intact.  A server that does not sync
// them loses their content in a power cut, and may keep their names.
#pragma once

#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "backup/agent/agent.hpp"

namespace kvstore::backup {

// [any-thread]
class RecentFiles {
 public:
  void add(const std::string& path, uint64_t bytes);
  // Returns the paths of those that are damaged.  It reads a file if the catalog has another size
  // for it, or once its server has certainly written it to its disk.
  Result<std::vector<std::string>> find_damaged(Destination& destination, const Catalog& catalog,
                                                const seal::KeyPtr& key);

 private:
  struct Stored {
    uint64_t bytes = 0;
    Clock::time_point time;
  };

  std::mutex mutex_;
  std::map<std::string, Stored> files_;  // by path
};

}  // namespace kvstore::backup
