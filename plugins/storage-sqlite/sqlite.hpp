// RAII wrappers for SQLite connections, statements and transactions.  Failures throw sdk::Error.
#pragma once

#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>

#include <kvstore/sdk/file.hpp>
#include <kvstore/sdk/guard.hpp>

#include "options.hpp"

struct sqlite3;
struct sqlite3_stmt;

namespace kvstore::storage_sqlite {

class Connection;

// A prepared statement.  Parameters are numbered from 1 and columns from 0; bound bytes are
// borrowed while the statement runs, column bytes until the next step() or reset().
class Statement {
 public:
  Statement() = default;
  Statement(Connection& connection, const std::string& sql);
  Statement(Statement&& other) noexcept
      : connection_(other.connection_), stmt_(std::exchange(other.stmt_, nullptr)) {}
  Statement& operator=(Statement&& other) noexcept {
    std::swap(connection_, other.connection_);
    std::swap(stmt_, other.stmt_);
    return *this;
  }
  ~Statement();

  void bind(int parameter, uint64_t v);
  void bind(int parameter, std::string_view bytes);
  // Binds the parameters from 1 on.
  void bind_all(const auto&... values) {
    int parameter = 0;
    (bind(++parameter, values), ...);
  }
  // Advances to the next row.  Returns false if there is none.
  bool step();
  // Executes a statement that returns no rows, and resets it.
  void run();
  // The same, after bind_all().
  void run_with(const auto&... values) {
    bind_all(values...);
    run();
  }
  // Like run(), for a ROLLBACK.  That fails if SQLite has ended the transaction itself.
  void run_ignoring_errors() noexcept;
  void reset() noexcept;
  uint64_t number(int column) const;
  std::string_view bytes(int column) const;

 private:
  Connection* connection_ = nullptr;
  sqlite3_stmt* stmt_ = nullptr;
};

// Resets a statement at the end of a scope, so that it holds no read transaction open.
class Resetter {
 public:
  explicit Resetter(Statement& statement) : statement_(statement) {}
  Resetter(const Resetter&) = delete;
  Resetter& operator=(const Resetter&) = delete;
  ~Resetter() { statement_.reset(); }

 private:
  Statement& statement_;
};

// One connection, used by one thread at a time.
class Connection {
 public:
  explicit Connection(const std::string& path);
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;
  ~Connection();

  void exec(const std::string& sql);
  // Runs `fn` in a transaction, and rolls back if it throws.  If the disk is full, waits and runs
  // `fn` again.
  template <typename Fn>
  void transact(Fn&& fn);
  // Returns true if the last INSERT, UPDATE or DELETE changed any row.
  bool changed_rows() const;
  // Returns the rowid of the last inserted row.
  uint64_t last_rowid() const;
  // Sets whether commits sync the write-ahead file.
  void set_full_sync(bool full);
  // Keeps the write-ahead file if this connection is the last one to close.
  void keep_wal(bool keep);
  // A passive checkpoint copies as many pages as it can without blocking readers or writers.  A
  // truncating checkpoint empties the write-ahead file, or returns false if the file is in use.
  void checkpoint_passive();
  bool checkpoint_truncate();
  // Makes the write-ahead file of the previous process durable.  A sync is not enough: after a
  // failed sync, the kernel considers unwritten pages clean.  Call it before the first statement.
  void rewrite_wal() const;
  // Releases up to `pages_max` free pages if at least a quarter of the database is free.  Returns
  // false if it did nothing.  The file shrinks at the next checkpoint.  A few free pages are kept
  // for reuse, but no more than `kept_bytes_max`.
  bool shrink(uint64_t pages_max, uint64_t kept_bytes_max);
  [[noreturn]] void fail(int code, const char* what);
  uint64_t pragma(const char* name);
  sqlite3* raw() { return db_; }

 private:
  // BEGIN IMMEDIATE and COMMIT are prepared once and reused.
  void begin();
  void commit();
  void rollback() noexcept;  // harmless if SQLite has already rolled back
  void run(sqlite3_stmt** prepared, const char* sql);
  void wait_for_space(const sdk::Error& error, sdk::SpaceWait* space);
  bool checkpoint(int mode);

  const std::string path_;

  sqlite3* db_ = nullptr;
  sqlite3_stmt* begin_ = nullptr;
  sqlite3_stmt* commit_ = nullptr;
  int full_sync_ = -1;  // unknown
};

// Configures a writer connection for write-ahead mode, and syncs `dir`.  Runs `schema` if `create`
// is set.  Statements on a database without the schema throw CORRUPT.
void prepare_writer(Connection& connection, const std::string& dir, const Options& options,
                    const char* schema, bool create);
void prepare_reader(Connection& connection, const Options& options);

template <typename Fn>
void Connection::transact(Fn&& fn) {
  sdk::SpaceWait space(path_);
  for (;;) {
    try {
      begin();
      fn();
      return commit();
    } catch (const sdk::Error& error) {
      rollback();
      wait_for_space(error, &space);
    } catch (...) {
      rollback();
      throw;
    }
  }
}

// Returns the checksum of a row.  SQLite does not checksum database pages.
uint64_t row_sum(uint64_t seed, std::string_view a, std::string_view b);

// Returns 0 if the file is missing.
uint64_t size_of_file(const std::string& path);

}  // namespace kvstore::storage_sqlite
