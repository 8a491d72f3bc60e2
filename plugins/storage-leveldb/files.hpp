// File implementations for LevelDB.  They differ from the default ones in two ways:
// * Files are read with pread instead of mmap.  An unreadable block or a truncated file is then
//   reported as corruption, and raises no SIGBUS.
// * A write blocks while the disk is full.  If it failed, LevelDB would reject all later writes.
#pragma once

#include <atomic>
#include <string>

#include <leveldb/env.h>

namespace kvstore::storage_leveldb {

leveldb::Status open_reader(const std::string& name, leveldb::RandomAccessFile** result);
leveldb::Status open_reader(const std::string& name, leveldb::SequentialFile** result);

// Creates or truncates the file.  Writes wait for disk space while `*waits` is true.  `waits` must
// outlive the file.
leveldb::Status open_writer(const std::string& name, const std::atomic<bool>* waits,
                            leveldb::WritableFile** result);

}  // namespace kvstore::storage_leveldb
