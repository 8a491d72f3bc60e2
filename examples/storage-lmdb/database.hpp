// One LMDB database in a directory, with its transactions and cursors.  Failures throw sdk::Error.
#pragma once

#include <cerrno>
#include <cstdint>
#include <cstring>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>

#include <kvstore/sdk/file.hpp>

#include <lmdb.h>

namespace lmdb {

namespace sdk = kvstore::sdk;

// Throws the error that corresponds to a result of LMDB.
inline void check(int result, const char* action, const std::string& dir) {
  if (result == MDB_SUCCESS) return;
  if (result > 0) throw sdk::system_error(action, dir, result);
  const std::string failed = std::string("cannot ") + action + " " + dir + ": ";
  switch (result) {
    case MDB_MAP_FULL:
      throw sdk::Error(KVS_E_NO_SPACE, failed + "the database is full: increase map_bytes");
    case MDB_READERS_FULL:
      throw sdk::Error(KVS_E_BUSY, failed + "too many concurrent reads");
    case MDB_TXN_FULL:
      throw sdk::Error(KVS_E_NO_MEMORY, failed + mdb_strerror(result));
    case MDB_PANIC:
      throw sdk::Error(KVS_E_IO, failed + mdb_strerror(result));
    default:
      throw sdk::Error(KVS_E_CORRUPT, failed + mdb_strerror(result));
  }
}

inline MDB_val to_val(std::string_view bytes) {
  return {bytes.size(), const_cast<char*>(bytes.empty() ? "" : bytes.data())};
}
inline std::string_view to_view(const MDB_val& val) {
  return {static_cast<const char*>(val.mv_data), val.mv_size};
}

// Returns the bytes of a struct without padding.  Transaction::decode() is the inverse.
template <typename T>
std::string_view bytes_of(const T& value) {
  static_assert(std::has_unique_object_representations_v<T>);
  return {reinterpret_cast<const char*>(&value), sizeof value};
}

// Returns a key that sorts in numeric order.
inline std::string big_endian(uint64_t number) {
  std::string key(sizeof number, '\0');
  for (size_t i = key.size(); i-- > 0; number >>= 8) key[i] = static_cast<char>(number);
  return key;
}

// A transaction, which the destructor aborts.  The bytes that it returns are valid until it changes
// the database or ends.
class Transaction {
 public:
  Transaction(MDB_env* env, MDB_dbi dbi, const std::string& dir, unsigned flags)
      : dir_(dir), dbi_(dbi) {
    MDB_txn* txn = nullptr;
    check(mdb_txn_begin(env, nullptr, flags, &txn), "begin a transaction in", dir_);
    txn_.reset(txn);
  }

  std::optional<std::string_view> find(std::string_view key) const {
    MDB_val k = to_val(key), v{};
    const int result = mdb_get(txn_.get(), dbi_, &k, &v);
    if (result == MDB_NOTFOUND) return std::nullopt;
    check(result, "read", dir_);
    return to_view(v);
  }
  // For a record that must exist.
  std::string_view get(std::string_view key) const {
    if (const auto value = find(key)) return *value;
    throw sdk::Error(KVS_E_CORRUPT, "a record is missing in " + dir_);
  }
  // Returns the struct at the start of a value.
  template <typename T>
  T decode(std::string_view value) const {
    if (value.size() < sizeof(T))
      throw sdk::Error(KVS_E_CORRUPT, "a record is too short in " + dir_);
    T result;
    std::memcpy(&result, value.data(), sizeof result);
    return result;
  }

  void put(std::string_view key, std::string_view value) {
    MDB_val k = to_val(key), v = to_val(value);
    check_write(mdb_put(txn_.get(), dbi_, &k, &v, 0));
  }
  // The key need not exist.
  void erase(std::string_view key) {
    MDB_val k = to_val(key);
    const int result = mdb_del(txn_.get(), dbi_, &k, nullptr);
    if (result != MDB_NOTFOUND) check_write(result);
  }
  void commit() { check_write(mdb_txn_commit(txn_.release())); }

 private:
  friend class Cursor;
  friend class Database;

  // LMDB reports a write that only partly fits on the disk as EIO, but errno is then not EIO.
  void check_write(int result) const {
    check(result == EIO && errno != EIO ? ENOSPC : result, "write", dir_);
  }

  const std::string& dir_;
  const MDB_dbi dbi_;
  std::unique_ptr<MDB_txn, decltype(&mdb_txn_abort)> txn_{nullptr, mdb_txn_abort};
};

// A position among the records.  Each move returns false if there is no such record.  Destroy the
// cursor before its transaction ends.
class Cursor {
 public:
  explicit Cursor(const Transaction& txn) : dir_(txn.dir_) {
    MDB_cursor* cursor = nullptr;
    check(mdb_cursor_open(txn.txn_.get(), txn.dbi_, &cursor), "read", dir_);
    cursor_.reset(cursor);
  }

  bool seek_at_or_after(std::string_view key) {
    key_ = to_val(key);
    return move(MDB_SET_RANGE);
  }
  bool seek_before(std::string_view key) { return seek_at_or_after(key) ? previous() : last(); }
  bool next() { return move(MDB_NEXT); }
  bool previous() { return move(MDB_PREV); }
  bool last() { return move(MDB_LAST); }

  std::string_view key() const { return to_view(key_); }
  std::string_view value() const { return to_view(value_); }

 private:
  bool move(MDB_cursor_op op) {
    const int result = mdb_cursor_get(cursor_.get(), &key_, &value_, op);
    if (result != MDB_NOTFOUND) check(result, "read", dir_);
    return result == MDB_SUCCESS;
  }

  const std::string& dir_;
  std::unique_ptr<MDB_cursor, decltype(&mdb_cursor_close)> cursor_{nullptr, mdb_cursor_close};
  MDB_val key_{}, value_{};
};

// Every write is durable on return.  Do not add MDB_NOSYNC: with it, a power cut can destroy the
// whole database, not only the last writes.
//
// Concurrency: one writer, and kReadersMax read transactions that may move between threads.
class Database {
 public:
  static constexpr unsigned kReadersMax = 1024;

  // Everything in the database is durable on return.
  Database(std::string dir, bool create, uint64_t map_bytes) : dir_(std::move(dir)) {
    data_file_ = open_file("data.mdb", create);
    size_file_ = open_file("data.size", create);
    if (!create) check_size();
    allocate_lock_file();

    MDB_env* env = nullptr;
    check(mdb_env_create(&env), "open", dir_);
    env_.reset(env);
    check(mdb_env_set_mapsize(env, map_bytes), "open", dir_);
    check(mdb_env_set_maxreaders(env, kReadersMax), "open", dir_);
    const int result = mdb_env_open(env, dir_.c_str(), MDB_NOTLS, 0644);
    check(result, result == ENOMEM ? "reserve map_bytes of address space for" : "open", dir_);
    check(mdb_dbi_open(read().txn_.get(), nullptr, 0, &dbi_), "open", dir_);

    sync_meta_pages();
    if (create) {
      record_size();
      sdk::sync_file(dir_ + "/data.size");
      sdk::sync_dir(dir_);
    }
  }

  Transaction read() const { return {env_.get(), dbi_, dir_, MDB_RDONLY}; }

  // Calls change(Transaction&) and commits.  Throws NO_SPACE if the disk is full.
  template <typename Change>
  void try_write(const Change& change) {
    Transaction txn(env_.get(), dbi_, dir_, 0);
    errno = 0;  // for check_write()
    change(txn);
    txn.commit();
    record_size();
  }

  // Like try_write(), but waits while the disk is full.  `change` must be idempotent.
  template <typename Change>
  void write(const Change& change) {
    for (sdk::SpaceWait space(dir_);;) {
      try {
        return try_write(change);
      } catch (const sdk::Error& error) {
        if (!space.again_after(error.sys_errno())) throw;
      }
    }
  }

 private:
  sdk::Fd open_file(const char* name, bool create) const {
    const std::string path = dir_ + "/" + name;
    sdk::Fd fd(::open(path.c_str(), O_RDWR | O_CLOEXEC | (create ? O_CREAT : 0), 0644));
    if (fd.get() >= 0) return fd;
    if (errno == ENOENT) throw sdk::Error(KVS_E_NOT_FOUND, path + " is missing");
    throw sdk::system_error("open", path, errno);
  }

  // LMDB maps this file, and a store to an unallocated page is a SIGBUS if the disk is full.
  void allocate_lock_file() const {
    constexpr off_t kBytes = 4096 + kReadersMax * 64;  // a header, and a cache line per reader
    check(::posix_fallocate(open_file("lock.mdb", true).get(), 0, kBytes), "allocate a file in",
          dir_);
  }

  // A killed process or a failed sync can leave the last commit's meta page only in the page cache.
  // After a failed sync the kernel considers the page clean, so it must be written again.
  void sync_meta_pages() const {
    MDB_stat stat{};
    check(mdb_env_stat(env_.get(), &stat), "read", dir_);
    std::string pages(2 * size_t{stat.ms_psize}, '\0');
    check_io(::pread(data_file_.get(), pages.data(), pages.size(), 0), pages.size(), "read");
    check_io(::pwrite(data_file_.get(), pages.data(), pages.size(), 0), pages.size(), "write");
    check_io(::fdatasync(data_file_.get()), 0, "sync");
  }

  // LMDB crashes on a truncated file, and takes an empty one for a new database.  Its own page
  // count cannot detect this, because a valid file may lack free pages at its end.  data.size
  // therefore records a size that data.mdb had after a sync.  An outdated record does no harm.
  void check_size() {
    const ssize_t got = ::pread(size_file_.get(), &recorded_bytes_, sizeof recorded_bytes_, 0);
    if (got < 0) throw sdk::system_error("read", dir_, errno);
    if (recorded_bytes_ > 0 && file_bytes() >= recorded_bytes_) return;
    throw sdk::Error(KVS_E_CORRUPT, "data.mdb or data.size is truncated in " + dir_);
  }
  void record_size() {
    const uint64_t bytes = file_bytes();
    if (bytes == recorded_bytes_) return;
    check_io(::pwrite(size_file_.get(), &bytes, sizeof bytes, 0), sizeof bytes, "write");
    recorded_bytes_ = bytes;
  }
  uint64_t file_bytes() const {
    struct stat status {};
    check_io(::fstat(data_file_.get(), &status), 0, "read");
    return static_cast<uint64_t>(status.st_size);
  }

  void check_io(ssize_t result, size_t expected, const char* action) const {
    if (result < 0) throw sdk::system_error(action, dir_, errno);
    if (static_cast<size_t>(result) != expected) throw sdk::system_error(action, dir_, EIO);
  }

  const std::string dir_;
  sdk::Fd data_file_, size_file_;
  uint64_t recorded_bytes_ = 0;
  std::unique_ptr<MDB_env, decltype(&mdb_env_close)> env_{nullptr, mdb_env_close};
  MDB_dbi dbi_ = 0;
};

}  // namespace lmdb
