// Writes the small files of a running node again if they are deleted.
//
// Without them, the next start would take the directory for a new one.  With --bootstrap it would
// then serve an empty cluster, as if nothing had been lost.
#pragma once

#include <array>
#include <cstdint>
#include <string>

#include "data_dir/identity_file.hpp"
#include "data_dir/layout.hpp"

namespace kvstore::node::runtime {

// Concurrency: one thread.
class FileKeeper {
 public:
  // `lock` is that of `data_dir`, and must outlive this object.
  FileKeeper(std::string data_dir, DataDirLock* lock)
      : data_dir_(std::move(data_dir)), lock_(lock) {}

  // Call it several times a second.  It never writes to a directory that has replaced the node's.
  void check(uint64_t now_ms);

 private:
  struct Kept {
    const char* name;
    sdk::Fd file = sdk::Fd();  // the newest version, which stays readable after its deletion
    uint64_t missing_since_ms = 0;
  };
  Status write_again(const Kept& kept);

  const std::string data_dir_;
  DataDirLock* const lock_;
  // The identity comes last, because a start needs the others with it.
  std::array<Kept, 4> files_{
      {{layout::kLock}, {layout::kKeyring}, {layout::kHostingRecord}, {layout::kIdentity}}};
};

}  // namespace kvstore::node::runtime
