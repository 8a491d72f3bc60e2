// Sorts more rows than fit in memory.
#pragma once

#include <memory>

#include "etcd/bolt.hpp"

struct sqlite3;
struct sqlite3_stmt;

namespace kvstore::etcd {

// A pair whose value is `head`, followed by bytes that stay in etcd's file.
struct Row {
  Bytes key;
  Bytes head = {};
  Extent tail = {};
};

// Uses a few MiB of memory, and SQLite's temporary files, which have no names.
// Lifecycle: add() all rows, then call next() until it returns false.  Errors: IO.
class Sorter {
 public:
  Status add(const Row& row);
  // Moves to the next row in the order of the keys.  `row` is valid until the next call.
  Result<bool> next(Row* row);
  // Makes next() start again.
  void rewind();

 private:
  struct Closer {
    void operator()(sqlite3* database) const;
    void operator()(sqlite3_stmt* statement) const;
  };
  using Statement = std::unique_ptr<sqlite3_stmt, Closer>;

  bool open();
  Statement prepare(const char* sql);
  Status error() const;

  std::unique_ptr<sqlite3, Closer> database_;  // null until the first row
  Statement insert_, select_;
};

}  // namespace kvstore::etcd
