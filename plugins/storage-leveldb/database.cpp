#include "database.hpp"

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <utility>

#include <kvstore/sdk/guard.hpp>

#include "salvage.hpp"

namespace kvstore::storage_leveldb {
namespace {

// The disk space is measured after writes of this many bytes.
constexpr uint64_t kMeasureBytes = 512u << 10;

bool mentions_errno(const std::string& message, int sys_errno) {
  return message.find(std::strerror(sys_errno)) != std::string::npos;
}

}  // namespace

bool is_absent(const leveldb::Status& status) {
  return status.IsNotFound() && status.ToString() == "NotFound: ";
}

void check(const leveldb::Status& status) {
  if (status.ok()) return;
  const std::string message = "leveldb: " + status.ToString();
  if (status.IsCorruption()) throw sdk::Error(KVS_E_CORRUPT, message);
  // A LevelDB status contains the text of strerror(), but not errno itself.
  for (int full : {ENOSPC, EDQUOT}) {
    if (mentions_errno(message, full)) throw sdk::Error(KVS_E_NO_SPACE, message, full);
  }
  for (int scarce : {EMFILE, ENFILE, ENOMEM}) {
    if (mentions_errno(message, scarce)) throw sdk::Error(KVS_E_NO_MEMORY, message, scarce);
  }
  // A file that LevelDB's metadata refers to is missing or too short.
  const bool is_corrupt = status.IsNotFound() || status.IsInvalidArgument();
  throw sdk::Error(is_corrupt ? KVS_E_CORRUPT : KVS_E_IO, message,
                   mentions_errno(message, ENOENT) ? ENOENT : 0);
}

void Database::HostLogger::Logv(const char* format, std::va_list args) {
  if (!host_.enabled(KVS_LEVEL_DEBUG)) return;
  char line[512];
  int n = std::vsnprintf(line, sizeof line, format, args);
  if (n < 0) return;
  size_t length = std::min(static_cast<size_t>(n), sizeof line - 1);
  while (length > 0 && line[length - 1] == '\n') --length;
  host_.log(KVS_LEVEL_DEBUG, {line, length});
}

Database::Database(const kvs_host* host, const std::string& dir, const Options& options,
                   bool create, bool waits_for_space)
    : dir_(dir),
      env_(options.role == Role::kState),
      logger_(host),
      write_buffer_bytes_(options.write_buffer_bytes) {
  env_.wait_for_space(waits_for_space);
  leveldb::Options o;
  o.env = &env_;
  o.info_log = &logger_;
  o.create_if_missing = create;
  o.paranoid_checks = true;
  o.write_buffer_size = options.write_buffer_bytes;
  o.max_file_size = options.max_file_bytes;
  o.block_size = options.block_bytes;
  o.max_open_files = static_cast<int>(options.open_files_max);
  o.compression = options.compression ? leveldb::kSnappyCompression : leveldb::kNoCompression;
  cache_.reset(leveldb::NewLRUCache(options.block_cache_bytes));
  o.block_cache = cache_.get();
  if (options.bloom_bits > 0) {
    filter_.reset(leveldb::NewBloomFilterPolicy(static_cast<int>(options.bloom_bits)));
    o.filter_policy = filter_.get();
  }
  if (!options.salvages) check(SafeEnv::prepare_files(dir));
  leveldb::DB* db = nullptr;
  leveldb::Status status =
      options.salvages ? open_damaged(o, dir, &db) : leveldb::DB::Open(o, dir, &db);
  db_.reset(db);
  check(status);
  space_ = std::make_unique<SpaceBudget>(db, cache_.get(), dir, options);
  reclaimer_ = std::make_unique<Reclaimer>(db, space_.get(), &writes_, env_.background_thread());
}

Database::~Database() {
  env_.wait_for_space(false);
}

void Database::write(WriteBatch* batch, bool sync) {
  leveldb::WriteOptions options;
  options.sync = sync;
  std::lock_guard lock(writes_);
  check(db_->Write(options, batch->raw()));
  reclaimer_->on_write(batch->written());
  limit_memtable(batch->bytes());
}

// Stores the memtable early if the disk is nearly full.  LevelDB's own limit is fixed at open.
void Database::limit_memtable(uint64_t written_bytes) {
  unmeasured_bytes_ += written_bytes;
  if (unmeasured_bytes_ < kMeasureBytes) return;
  memtable_bytes_ += std::exchange(unmeasured_bytes_, 0);
  space_->measure();
  const uint64_t limit = space_->memtable_bytes_max();
  if (limit == write_buffer_bytes_ || memtable_bytes_ < limit) return;
  memtable_bytes_ = 0;
  check(db_->Write({}, nullptr));
}

void Database::skip_wal() {
  std::lock_guard lock(writes_);
  env_.skip_wal(true);
}

void Database::sync() {
  std::lock_guard lock(writes_);
  if (env_.skips_wal()) {
    // A null batch waits until the previous memtable is in a table, and then starts a new memtable
    // and a new write-ahead file.  After two of them, every write is in a table.  LevelDB would
    // ignore a null batch that is queued behind a real one, but `writes_` rules that out.
    check(db_->Write({}, nullptr));
    check(db_->Write({}, nullptr));
    env_.skip_wal(false);
  } else {
    leveldb::WriteOptions options;
    options.sync = true;
    leveldb::WriteBatch nothing;
    check(db_->Write(options, &nothing));
  }
}

void Database::finish_background_work() {
  leveldb::WriteBatch nothing;
  check(db_->Write({}, &nothing));  // starts the flush of a full memory table
  env_.wait_until_idle();
  check(db_->Write({}, &nothing));  // reports a background error
}

bool Database::get(std::string_view key, const Snapshot* snapshot, std::string* value) {
  leveldb::ReadOptions options;
  options.verify_checksums = true;
  options.snapshot = snapshot != nullptr ? snapshot->get() : nullptr;
  leveldb::Status status = db_->Get(options, to_leveldb(key), value);
  if (is_absent(status)) return false;
  check(status);
  return true;
}

std::unique_ptr<leveldb::Iterator> Database::iterate(const Snapshot* snapshot) {
  leveldb::ReadOptions options;
  options.verify_checksums = true;
  // A full scan must not fill the cache or evict the blocks that point lookups use.
  options.fill_cache = false;
  options.snapshot = snapshot != nullptr ? snapshot->get() : nullptr;
  return std::unique_ptr<leveldb::Iterator>(db_->NewIterator(options));
}

uint64_t Database::property(const char* name) {
  std::string text;
  if (!db_->GetProperty(name, &text)) return 0;
  return std::strtoull(text.c_str(), nullptr, 10);
}

}  // namespace kvstore::storage_leveldb
