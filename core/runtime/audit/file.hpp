// The files of the audit log: PATH, and the older PATH.1, PATH.2, ...
#pragma once

#include <cstdint>
#include <string>

#include <sys/types.h>

#include "base/bytes.hpp"
#include "base/status.hpp"

namespace kvstore::node::runtime {

// Appends whole lines and rotates the files.  After an error the file is closed, and the next
// append() opens it again.
// Concurrency: one thread at a time.  Every function may block on the disk.
class AuditFile {
 public:
  AuditFile(std::string path, uint64_t bytes_max, uint64_t files_max)
      : path_(std::move(path)), bytes_max_(bytes_max), files_max_(files_max) {}
  ~AuditFile() { close(); }
  AuditFile(const AuditFile&) = delete;
  AuditFile& operator=(const AuditFile&) = delete;

  // Writes `lines` and removes them from the string.  After an error, the lines that were not
  // written remain.  Creates the file and its directory, even if there are no lines.
  Status append(std::string* lines);
  // Makes the written lines durable.
  Status sync();
  // Returns true if the path no longer names the open file.
  bool was_moved() const;
  void close();

 private:
  Status open();
  Status rotate();
  // Writes a prefix of `lines` that ends with a newline, and adds its size to *written.
  Status write(Bytes lines, size_t* written);
  // Closes the file and returns the error in errno.
  Status fail(const char* doing);

  const std::string path_;
  const uint64_t bytes_max_;
  const uint64_t files_max_;
  int fd_ = -1;
  ino_t inode_ = 0;
  uint64_t bytes_ = 0;
  bool is_synced_ = true;
};

}  // namespace kvstore::node::runtime
