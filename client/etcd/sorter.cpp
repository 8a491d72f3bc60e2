#include "etcd/sorter.hpp"

#include <sqlite3.h>

namespace kvstore::etcd {

void Sorter::Closer::operator()(sqlite3* database) const {
  sqlite3_close_v2(database);
}

void Sorter::Closer::operator()(sqlite3_stmt* statement) const {
  sqlite3_finalize(statement);
}

bool Sorter::open() {
  // Without an index, ORDER BY is a merge sort, which reads and writes sequentially.
  constexpr const char* kSetup =
      "PRAGMA temp_store = FILE; PRAGMA journal_mode = OFF; BEGIN;"
      "CREATE TABLE pairs (key, head, tail_offset, tail_bytes)";
  sqlite3* database = nullptr;
  const int opened =
      sqlite3_open_v2("", &database, SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX, nullptr);
  database_.reset(database);
  if (opened != SQLITE_OK || sqlite3_exec(database, kSetup, nullptr, nullptr, nullptr) != SQLITE_OK)
    return false;
  insert_ = prepare("INSERT INTO pairs VALUES (?, ?, ?, ?)");
  select_ = prepare("SELECT * FROM pairs ORDER BY key");
  return insert_ && select_;
}

Sorter::Statement Sorter::prepare(const char* sql) {
  sqlite3_stmt* statement = nullptr;
  sqlite3_prepare_v2(database_.get(), sql, -1, &statement, nullptr);
  return Statement(statement);
}

Status Sorter::error() const {
  return {Code::kIo, std::string("cannot sort the keys in a temporary file (TMPDIR): ") +
                         sqlite3_errmsg(database_.get())};
}

Status Sorter::add(const Row& row) {
  if (!database_ && !open()) return error();
  sqlite3_stmt* const insert = insert_.get();
  sqlite3_reset(insert);
  sqlite3_bind_blob64(insert, 1, row.key.data(), row.key.size(), SQLITE_STATIC);
  sqlite3_bind_blob64(insert, 2, row.head.data(), row.head.size(), SQLITE_STATIC);
  sqlite3_bind_int64(insert, 3, static_cast<int64_t>(row.tail.offset));
  sqlite3_bind_int64(insert, 4, static_cast<int64_t>(row.tail.bytes));
  return sqlite3_step(insert) == SQLITE_DONE ? Status() : error();
}

Result<bool> Sorter::next(Row* row) {
  sqlite3_stmt* const select = select_.get();
  const int stepped = database_ ? sqlite3_step(select) : SQLITE_DONE;
  if (stepped == SQLITE_DONE) return false;
  if (stepped != SQLITE_ROW) return error();
  const auto blob = [&](int column) {
    const auto* data = static_cast<const uint8_t*>(sqlite3_column_blob(select, column));
    return as_bytes(data, static_cast<size_t>(sqlite3_column_bytes(select, column)));
  };
  const auto number = [&](int column) {
    return static_cast<uint64_t>(sqlite3_column_int64(select, column));
  };
  *row = {blob(0), blob(1), {number(2), number(3)}};
  return true;
}

void Sorter::rewind() {
  sqlite3_reset(select_.get());
}

}  // namespace kvstore::etcd
