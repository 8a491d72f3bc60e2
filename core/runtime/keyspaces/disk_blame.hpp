// Decides which replicas have filled the node's disk.  Only those must compact their history.
//
// They are the fewest whose recent growth explains the shortage.  If the growth of all does not
// explain it, another program has filled the disk, and all must make room.
//
// Concurrency: not thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "base/function_ref.hpp"

namespace kvstore::node::runtime {

class DiskBlame {
 public:
  using SizeOf = FunctionRef<uint64_t(const std::string& replica)>;
  using Replicas = std::map<std::string, bool>;  // true if it has joined its group

  // Reads layout::kDiskHints, and keeps it current from now on.
  void open(const std::string& data_dir, uint64_t reserve_bytes);
  // Call it at least once a second.  `missing_bytes` would end the shortage; 0: there is none.
  void update(uint64_t now_ms, const Replicas& replicas, uint64_t missing_bytes, SizeOf size_of);
  bool is_bystander(const std::string& replica) const;

 private:
  struct Usage {
    uint64_t bytes = 0;
    uint64_t old_bytes = 0;  // the part that does not count as growth
    uint64_t suspicion = 0;  // rises while it is among the causes
    uint64_t growth() const { return bytes - old_bytes; }
  };

  void find_causes(uint64_t missing_bytes);
  void save();

  std::string path_, saved_;
  uint64_t reserve_bytes_ = 0;
  std::map<std::string, Usage> usage_;
  uint64_t measured_ms_ = 0;
};

}  // namespace kvstore::node::runtime
