#include "sqlite.hpp"

#include <cerrno>
#include <cstring>
#include <filesystem>

#define XXH_INLINE_ALL
#include <kvstore/sdk/file.hpp>

#include <sqlite3.h>
#include <xxhash.h>

namespace kvstore::storage_sqlite {
namespace {

constexpr int kBusyTimeoutMs = 10000;
// Free pages below this total size are kept for reuse.
constexpr uint64_t kFreeBytesMin = 16u << 20;

kvs_status status_of(int code, int sys_errno) {
  switch (code & 0xFF) {
    case SQLITE_CORRUPT:
    case SQLITE_NOTADB:
    case SQLITE_FORMAT:
      return KVS_E_CORRUPT;
    case SQLITE_FULL:
      return KVS_E_NO_SPACE;
    case SQLITE_NOMEM:
      return KVS_E_NO_MEMORY;
    case SQLITE_TOOBIG:
      return KVS_E_INVALID;
    case SQLITE_BUSY:
    case SQLITE_LOCKED:
      return KVS_E_BUSY;
    case SQLITE_IOERR:
      // A short read means that a page of the database is missing.
      if (code == SQLITE_IOERR_SHORT_READ || code == SQLITE_IOERR_CORRUPTFS) return KVS_E_CORRUPT;
      // Data that was written but cannot be read is also corrupt.
      if (code == SQLITE_IOERR_READ && sdk::is_data_loss(sys_errno)) return KVS_E_CORRUPT;
      // A failed sync must not be taken for a full disk, because that would be retried.
      if (code == SQLITE_IOERR_FSYNC) return KVS_E_IO;
      // The index of the write-ahead file could not grow.
      if (code == SQLITE_IOERR_SHMSIZE) return KVS_E_NO_SPACE;
      return sdk::status_of_errno(sys_errno);
    case SQLITE_CANTOPEN:
      return sdk::status_of_errno(sys_errno);
    case SQLITE_READONLY:
    case SQLITE_PERM:
    case SQLITE_AUTH:
      return KVS_E_IO;
    default:
      return KVS_E_INTERNAL;
  }
}

// Call directly after the failure.  SQLite reports an exhausted quota as a write error.
bool is_full(int code) {
  return code == SQLITE_FULL || code == SQLITE_IOERR_SHMSIZE ||
         (code == SQLITE_IOERR_WRITE && errno == EDQUOT);
}

// Returns true if the error means that the database lacks an expected table or column.
bool lacks_schema(int code, const char* message) {
  return (code & 0xFF) == SQLITE_ERROR &&
         (std::strstr(message, "no such table") != nullptr ||
          std::strstr(message, "no such column") != nullptr ||
          std::strstr(message, "unsupported file format") != nullptr);
}

// Returns true if the file is writable but the version in its header forbids writes.
bool has_bad_write_version(int code, sqlite3* db, const std::string& path) {
  return code == SQLITE_READONLY && sqlite3_db_readonly(db, "main") == 1 &&
         ::access(path.c_str(), W_OK) == 0;
}

}  // namespace

uint64_t row_sum(uint64_t seed, std::string_view a, std::string_view b) {
  return XXH3_64bits_withSeed(b.data(), b.size(), XXH3_64bits_withSeed(a.data(), a.size(), seed));
}

Statement::Statement(Connection& connection, const std::string& sql) : connection_(&connection) {
  int code = sqlite3_prepare_v3(connection.raw(), sql.c_str(), static_cast<int>(sql.size() + 1),
                                SQLITE_PREPARE_PERSISTENT, &stmt_, nullptr);
  // The statements are fixed, so a compile error means that the schema is damaged.
  if (code == SQLITE_ERROR) code = SQLITE_CORRUPT;
  if (code != SQLITE_OK) connection.fail(code, "prepare");
}

Statement::~Statement() {
  sqlite3_finalize(stmt_);
}

void Statement::bind(int parameter, uint64_t v) {
  // Stored as the same 64 bits, signed.
  int code = sqlite3_bind_int64(stmt_, parameter, static_cast<sqlite3_int64>(v));
  if (code != SQLITE_OK) connection_->fail(code, "bind");
}

void Statement::bind(int parameter, std::string_view bytes) {
  // A null pointer would bind NULL instead of an empty blob.
  const char* data = bytes.data() != nullptr ? bytes.data() : "";
  int code = sqlite3_bind_blob64(stmt_, parameter, data, bytes.size(), SQLITE_STATIC);
  if (code != SQLITE_OK) connection_->fail(code, "bind");
}

bool Statement::step() {
  int code = sqlite3_step(stmt_);
  if (code == SQLITE_ROW) return true;
  if (code == SQLITE_DONE) return false;
  connection_->fail(code, "step");
}

void Statement::run() {
  Resetter resetter(*this);
  step();
}

void Statement::run_ignoring_errors() noexcept {
  sqlite3_step(stmt_);
  reset();
}

void Statement::reset() noexcept {
  sqlite3_reset(stmt_);  // ignore the result: step() has already reported it
}

uint64_t Statement::number(int column) const {
  return static_cast<uint64_t>(sqlite3_column_int64(stmt_, column));
}

std::string_view Statement::bytes(int column) const {
  // The order matters: column_bytes after column_blob.
  const void* data = sqlite3_column_blob(stmt_, column);
  int length = sqlite3_column_bytes(stmt_, column);
  if (data == nullptr && length > 0) connection_->fail(SQLITE_NOMEM, "read a column");
  return {static_cast<const char*>(data), static_cast<size_t>(length)};
}

Connection::Connection(const std::string& path) : path_(path) {
  int code = sqlite3_open_v2(
      path.c_str(), &db_,
      SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_EXRESCODE,
      nullptr);
  if (code != SQLITE_OK) {
    try {
      fail(code, ("open " + path).c_str());
    } catch (...) {
      sqlite3_close(db_);
      throw;
    }
  }
  // SQLite falls back to reading if it cannot open the file for writing, whatever the cause.
  if (sqlite3_db_readonly(db_, "main") == 1 && ::access(path.c_str(), W_OK) == 0) {
    sqlite3_close(db_);
    throw sdk::Error(KVS_E_IO, "sqlite: cannot open " + path + " for writing");
  }
  sqlite3_busy_timeout(db_, kBusyTimeoutMs);
}

Connection::~Connection() {
  sqlite3_finalize(begin_);
  sqlite3_finalize(commit_);
  sqlite3_close(db_);
}

void Connection::run(sqlite3_stmt** prepared, const char* sql) {
  int code = SQLITE_OK;
  if (*prepared == nullptr) {
    code = sqlite3_prepare_v3(db_, sql, -1, SQLITE_PREPARE_PERSISTENT, prepared, nullptr);
    if (code != SQLITE_OK) fail(code, sql);
  }
  sqlite3_step(*prepared);
  code = sqlite3_reset(*prepared);  // returns the result of the step
  if (code != SQLITE_OK) fail(code, sql);
}

void Connection::begin() {
  run(&begin_, "BEGIN IMMEDIATE");
}

void Connection::commit() {
  run(&commit_, "COMMIT");
}

void Connection::rollback() noexcept {
  sqlite3_exec(db_, "ROLLBACK", nullptr, nullptr, nullptr);
}

// Waits if `error` means that the disk is full.  Rethrows it otherwise.
void Connection::wait_for_space(const sdk::Error& error, sdk::SpaceWait* space) {
  const int cause = error.sys_errno() == EDQUOT ? EDQUOT : ENOSPC;
  if (error.code() != KVS_E_NO_SPACE || !space->again_after(cause)) throw error;
  // The database may already have room for the pages of the write-ahead file.
  sqlite3_wal_checkpoint_v2(db_, nullptr, SQLITE_CHECKPOINT_PASSIVE, nullptr, nullptr);
}

void Connection::fail(int code, const char* what) {
  // sqlite3_system_errno() is not updated by a failed COMMIT or checkpoint.
  const bool has_errno = (code & 0xFF) == SQLITE_IOERR;
  const int sys_errno = has_errno ? errno : db_ != nullptr ? sqlite3_system_errno(db_) : 0;
  const char* message = db_ != nullptr ? sqlite3_errmsg(db_) : sqlite3_errstr(code);
  std::string text = std::string("sqlite: cannot ") + what + ": " + message;
  if ((code & 0xFF) == SQLITE_IOERR || (code & 0xFF) == SQLITE_CANTOPEN) {
    text += std::string(" (") + std::strerror(sys_errno) + ")";
  }
  const bool damaged = lacks_schema(code, message) || has_bad_write_version(code, db_, path_);
  throw sdk::Error(damaged ? KVS_E_CORRUPT : status_of(code, sys_errno), text, sys_errno);
}

void Connection::exec(const std::string& sql) {
  int code = sqlite3_exec(db_, sql.c_str(), nullptr, nullptr, nullptr);
  if (code != SQLITE_OK) fail(code, sql.c_str());
}

bool Connection::changed_rows() const {
  return sqlite3_changes(db_) != 0;
}

uint64_t Connection::last_rowid() const {
  return static_cast<uint64_t>(sqlite3_last_insert_rowid(db_));
}

void Connection::keep_wal(bool keep) {
  sqlite3_db_config(db_, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, keep ? 1 : 0, nullptr);
}

void Connection::set_full_sync(bool full) {
  if (full_sync_ == (full ? 1 : 0)) return;
  exec(full ? "PRAGMA synchronous=FULL" : "PRAGMA synchronous=NORMAL");
  full_sync_ = full ? 1 : 0;
}

// Pages stay in the write-ahead file if a reader or a full disk prevents copying them.
bool Connection::checkpoint(int mode) {
  int code = sqlite3_wal_checkpoint_v2(db_, nullptr, mode, nullptr, nullptr);
  if (code != SQLITE_OK && code != SQLITE_BUSY && !is_full(code)) fail(code, "checkpoint");
  return code == SQLITE_OK;
}

void Connection::rewrite_wal() const {
  const std::string path = path_ + "-wal";
  if (::access(path.c_str(), F_OK) != 0 && errno == ENOENT) return;
  const sdk::Fd fd = sdk::Fd::open(path, O_RDWR);
  std::string block(256u << 10, '\0');
  for (off_t at = 0;;) {
    ssize_t n = ::pread(fd.get(), block.data(), block.size(), at);
    if (n < 0) throw sdk::read_error(path, errno);
    if (n == 0) break;
    n = ::pwrite(fd.get(), block.data(), static_cast<size_t>(n), at);
    if (n < 0) throw sdk::system_error("write", path, errno);
    at += n;
  }
  if (::fdatasync(fd.get()) != 0) throw sdk::system_error("sync", path, errno);
}

void Connection::checkpoint_passive() {
  checkpoint(SQLITE_CHECKPOINT_PASSIVE);
}

bool Connection::checkpoint_truncate() {
  sqlite3_busy_timeout(db_, 0);
  const bool done = checkpoint(SQLITE_CHECKPOINT_TRUNCATE);
  sqlite3_busy_timeout(db_, kBusyTimeoutMs);
  return done;
}

uint64_t Connection::pragma(const char* name) {
  Statement statement(*this, std::string("PRAGMA ") + name);
  return statement.step() ? statement.number(0) : 0;
}

bool Connection::shrink(uint64_t pages_max, uint64_t kept_bytes_max) {
  if (pragma("auto_vacuum") == 0) return false;  // can be enabled only in a new database
  const uint64_t free = pragma("freelist_count");
  if (free * pragma("page_size") < std::min(kFreeBytesMin, kept_bytes_max) ||
      free < pragma("page_count") / 4)
    return false;
  const std::string vacuum = "PRAGMA incremental_vacuum(" + std::to_string(pages_max) + ")";
  const int code = sqlite3_exec(db_, vacuum.c_str(), nullptr, nullptr, nullptr);
  // Moving pages needs space, too.  On a full disk the vacuum is rolled back, and retried later.
  if (is_full(code)) return false;
  if (code != SQLITE_OK) fail(code, vacuum.c_str());
  return true;
}

void prepare_writer(Connection& connection, const std::string& dir, const Options& options,
                    const char* schema, bool create) {
  // A power failure during the checkpoint below must find every page that it was copying.
  connection.rewrite_wal();
  // The switch to write-ahead mode is a separate transaction.  It must be synced, or a power
  // failure could leave a database that ignores its write-ahead file.
  connection.set_full_sync(true);
  connection.exec("PRAGMA page_size=" + std::to_string(options.page_bytes));
  connection.exec("PRAGMA auto_vacuum=INCREMENTAL");  // see Connection::shrink
  connection.exec("PRAGMA journal_mode=WAL");
  // Copy the write-ahead file of the previous process into the database.
  connection.checkpoint_truncate();
  // Debian's SQLite overwrites deleted content with zeros by default.
  connection.exec("PRAGMA secure_delete=OFF");
  connection.exec("PRAGMA temp_store=MEMORY");
  connection.exec("PRAGMA cache_size=-" + std::to_string(options.cache_bytes / 1024));
  connection.exec("PRAGMA journal_size_limit=" + std::to_string(options.wal_bytes_max));
  connection.exec("PRAGMA wal_autocheckpoint=" +
                  std::to_string(options.wal_checkpoint_bytes / options.page_bytes));
  if (create) connection.transact([&] { connection.exec(schema); });
  sdk::sync_dir(dir);
}

void prepare_reader(Connection& connection, const Options& options) {
  connection.exec("PRAGMA query_only=ON");
  connection.exec("PRAGMA temp_store=MEMORY");
  connection.exec("PRAGMA wal_autocheckpoint=0");
  connection.exec("PRAGMA cache_size=-" + std::to_string(options.reader_cache_bytes / 1024));
}

uint64_t size_of_file(const std::string& path) {
  std::error_code failed;
  const auto size = std::filesystem::file_size(path, failed);
  return failed ? 0 : size;
}

}  // namespace kvstore::storage_sqlite
