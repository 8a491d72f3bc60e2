#include "generation.hpp"

#include <algorithm>
#include <cerrno>
#include <filesystem>

#include <kvstore/sdk/file.hpp>
#include <kvstore/sdk/slice.hpp>

#include <fcntl.h>
#include <unistd.h>

namespace kvstore::storage_sqlite {
namespace {

constexpr const char* kFile = "/state.db";
// Free pages to release in one step.
constexpr uint64_t kShrinkPages = 1024;
// The size of the database is read again after writes of this many bytes.
constexpr uint64_t kMeasureBytes = 1u << 20;
// Maximum time to wait for open views before a truncating checkpoint.  New views block meanwhile.
constexpr std::chrono::milliseconds kCheckpointWait{50};

// The column "space" holds the table number of the state interface.
// Table kv holds the pairs, each with a checksum.  A row has either a value or the id of a row in
// table large, because SQLite reads a whole row of kv to compare its key.
// Table meta has three rows: 1 is the applied mark (term, index), 2 the core's blob, and 3 a
// counter that gives a sync something to write.
constexpr const char* kSchema = R"sql(
  CREATE TABLE IF NOT EXISTS kv(space INTEGER, key BLOB, value BLOB, sum INTEGER, large_id INTEGER,
                                PRIMARY KEY(space, key)) WITHOUT ROWID;
  CREATE TABLE IF NOT EXISTS meta(id INTEGER PRIMARY KEY, a INTEGER, b INTEGER, blob BLOB, sum INTEGER);
  CREATE TABLE IF NOT EXISTS large(id INTEGER PRIMARY KEY, bytes BLOB);
)sql";
enum MetaRow : uint64_t { kMarkRow = 1, kBlobRow = 2, kSyncRow = 3 };

constexpr const char* kPutMeta = "REPLACE INTO meta(id,a,b,blob,sum) VALUES(?1,?2,?3,?4,?5)";
constexpr const char* kSelectMeta = "SELECT a,b,blob,sum FROM meta WHERE id=?1";
// A missing large value reads as empty, and so fails the checksum.
const std::string kValueAndSum = "coalesce(value,(SELECT bytes FROM large WHERE id=large_id)),sum";
const std::string kSelectValue = "SELECT " + kValueAndSum + " FROM kv WHERE space=?1 AND key=?2";

uint64_t meta_sum(uint64_t id, uint64_t a, uint64_t b, std::string_view blob) {
  const uint64_t fields[2] = {a, b};
  return row_sum(id, {reinterpret_cast<const char*>(fields), sizeof fields}, blob);
}

void put_meta(Statement& s, uint64_t id, uint64_t a, uint64_t b, std::string_view blob) {
  s.run_with(id, a, b, blob, meta_sum(id, a, b, blob));
}

// Leaves the statement on its row; the caller resets it.
void get_meta(Statement& s, uint64_t id) {
  s.bind(1, id);
  if (!s.step()) throw corrupt_state("record " + std::to_string(id) + " is missing");
  if (s.number(3) != meta_sum(id, s.number(0), s.number(1), s.bytes(2))) {
    throw corrupt_state("record " + std::to_string(id) + " is damaged");
  }
}

kvs_log_id read_mark(Statement& s) {
  Resetter resetter(s);
  get_meta(s, kMarkRow);
  return {s.number(0), s.number(1)};
}

std::string read_blob(Statement& s) {
  Resetter resetter(s);
  get_meta(s, kBlobRow);
  return std::string(s.bytes(2));
}

// Format 1 has all values in table kv.  They may stay there, whatever their size.
void upgrade_schema(Connection& connection) {
  if (Statement(connection, "SELECT 1 FROM pragma_table_info('kv') WHERE name='large_id'").step())
    return;
  connection.transact([&] {
    connection.exec("ALTER TABLE kv ADD COLUMN large_id INTEGER");
    connection.exec(kSchema);
  });
}

std::string scan_sql(const ScanShape& shape) {
  std::string sql = "SELECT key," + (shape.is_unchecked ? "NULL" : kValueAndSum) +
                    " FROM kv WHERE space=?1 AND key>=?2";
  if (shape.bounded) sql += " AND key<?3";
  return sql + (shape.reverse ? " ORDER BY key DESC" : " ORDER BY key");
}

}  // namespace

sdk::Error corrupt_state(const std::string& what) {
  return sdk::Error(KVS_E_CORRUPT, "sqlite state: " + what);
}

// ---- reader

StateReader::StateReader(const std::string& path, const Options& options) : connection_(path) {
  prepare_reader(connection_, options);
  begin_ = Statement(connection_, "BEGIN");
  end_ = Statement(connection_, "ROLLBACK");
  select_mark_ = Statement(connection_, kSelectMeta);
  select_meta_ = Statement(connection_, kSelectMeta);
  select_value_ = Statement(connection_, kSelectValue);
}

kvs_log_id StateReader::begin() {
  begin_.run();
  try {
    return read_mark(select_mark_);
  } catch (...) {
    end();
    throw;
  }
}

std::string StateReader::meta() {
  return read_blob(select_meta_);
}

Statement StateReader::acquire_scan(const ScanShape& shape) {
  std::vector<Statement>& idle = scans_[shape.number()];
  if (idle.empty()) {
    idle.reserve(4);
    return Statement(connection_, scan_sql(shape));
  }
  Statement statement = std::move(idle.back());
  idle.pop_back();
  return statement;
}

void StateReader::release_scan(const ScanShape& shape, Statement statement) noexcept {
  statement.reset();
  std::vector<Statement>& idle = scans_[shape.number()];
  if (idle.size() < idle.capacity()) idle.push_back(std::move(statement));
}

// ---- generation

Generation::Generation(sdk::GenerationDir dir, const Options& options, bool create)
    : dir_(std::move(dir)), path_(dir_.path() + kFile), options_(options) {
  if (!create && !std::filesystem::exists(path_))
    throw corrupt_state("the database is missing: " + path_);
  writer_ = std::make_unique<Connection>(path_);
  // sync() normally runs the checkpoints.  Commits do so only as a fallback, at wal_bytes_max.
  Options writer_options = options_;
  writer_options.wal_checkpoint_bytes = options_.wal_bytes_max;
  prepare_writer(*writer_, dir_.path(), writer_options, kSchema, create);
  upgrade_schema(*writer_);
  pairs_ = std::make_unique<PairWriter>(*writer_);
  put_mark_ = Statement(*writer_, kPutMeta);
  put_meta_ = Statement(*writer_, kPutMeta);
  select_value_ = Statement(*writer_, kSelectValue);
  if (create) {
    writer_->transact([&] {
      put_meta(put_mark_, kMarkRow, 0, 0, {});
      put_meta(put_meta_, kBlobRow, 0, 0, {});
    });
  }
  checkpointer_ = std::make_unique<Connection>(path_);
  checkpointer_->exec("PRAGMA synchronous=FULL");
  readers_ = std::make_unique<StateReaderPool>(options_.readers_idle, options_.readers_max, [this] {
    return std::make_unique<StateReader>(path_, options_);
  });
}

void Generation::apply(const kvs_kv_op& op) {
  const std::string_view key = sdk::view(op.key);
  if (op.kind == KVS_KV_PUT) return pairs_->put(op.table, key, sdk::view(op.value));
  if (op.kind == KVS_KV_DELETE) return pairs_->erase(op.table, key);
  pairs_->erase_range(op.table, key, sdk::view(op.value));
}

void Generation::put_applied(const sdk::Batch& batch) {
  put_meta(put_mark_, kMarkRow, batch.at.term, batch.at.index, {});
  if (!batch.meta.empty()) put_meta(put_meta_, kBlobRow, 0, 0, batch.meta);
}

void Generation::write(const sdk::Batch& batch) {
  std::lock_guard lock(writer_mutex_);
  writer_->set_full_sync(batch.sync);
  writer_->transact([&] {
    for (const kvs_kv_op& op : batch.ops) apply(op);
    put_applied(batch);
  });
  for (const kvs_kv_op& op : batch.ops) unmeasured_bytes_ += op.key.len + op.value.len;
  if (unmeasured_bytes_ >= kMeasureBytes) measure();
}

// The caller holds `writer_mutex_`.
void Generation::measure() {
  unmeasured_bytes_ = 0;
  database_bytes_ = writer_->pragma("page_count") * writer_->pragma("page_size");
}

uint64_t Generation::checkpoint_growth() const {
  const uint64_t bytes = database_bytes_;
  return bytes - std::min(bytes, file_bytes(""));
}

void Generation::sync() {
  // Sync most of the data without blocking the writer.  Opening and closing the write-ahead file is
  // safe, because SQLite holds its locks on the database and the -shm file.
  int raw = ::open((path_ + "-wal").c_str(), O_RDONLY | O_CLOEXEC);
  if (raw < 0 && errno != ENOENT) throw sdk::system_error("open", path_ + "-wal", errno);
  if (raw >= 0) {
    sdk::Fd fd(raw);
    if (::fdatasync(fd.get()) != 0) throw sdk::system_error("sync", path_ + "-wal", errno);
  }
  {
    std::lock_guard lock(writer_mutex_);
    writer_->set_full_sync(true);
    writer_->transact([&] { put_meta(put_mark_, kSyncRow, ++syncs_, 0, {}); });
  }
  checkpoint(shrink(garbage_share_.bytes_max(sdk::free_bytes(path_))));
}

// Releases free pages in small steps, so that no write waits long.  Returns true if it did any
// work.
bool Generation::shrink(uint64_t kept_bytes_max) {
  for (bool any = false;; any = true) {
    // Moved pages go to the write-ahead file, so empty it if it takes much of the free disk space.
    const bool has_room = file_bytes("-wal") <= kept_bytes_max || checkpoint(true);
    std::lock_guard lock(writer_mutex_);
    if (!writer_->shrink(kShrinkPages, kept_bytes_max)) return any;
    measure();
    if (!has_room) return true;
  }
}

// Returns true if it has emptied the write-ahead file.
bool Generation::checkpoint(bool empty_file) {
  if (!empty_file && file_bytes("-wal") < options_.wal_checkpoint_bytes) return false;
  std::lock_guard checkpoint_lock(checkpoint_mutex_);
  checkpointer_->checkpoint_passive();
  if (!empty_file && file_bytes("-wal") < options_.wal_bytes_max) return false;
  // Overlapping views can keep the write-ahead file in use, so block new views briefly.
  struct Pause {
    explicit Pause(StateReaderPool& p) : pool(p) {}
    ~Pause() { pool.resume(); }
    StateReaderPool& pool;
  } pause(*readers_);
  if (!readers_->pause(kCheckpointWait)) return false;
  std::lock_guard lock(writer_mutex_);
  return writer_->checkpoint_truncate();
}

uint64_t Generation::file_bytes(const char* suffix) const {
  return size_of_file(path_ + suffix);
}

kvs_status Generation::get_many(uint32_t table, std::span<const kvs_slice> keys,
                                sdk::FoundSink out) {
  std::lock_guard lock(writer_mutex_);
  for (size_t i = 0; i < keys.size(); ++i) {
    Resetter resetter(select_value_);
    const std::string_view key = sdk::view(keys[i]);
    select_value_.bind_all(table, key);
    std::optional<std::string_view> value;
    if (select_value_.step()) value = select_value_.bytes(0);
    if (value && select_value_.number(1) != pair_sum(table, key, *value))
      throw corrupt_state("a pair is damaged");
    const kvs_status status = out(i, value);
    if (status != KVS_OK) return status;
  }
  return KVS_OK;
}

sdk::Applied Generation::mark() {
  std::lock_guard lock(writer_mutex_);
  Statement select(*writer_, kSelectMeta);
  sdk::Applied mark;
  mark.at = read_mark(select);
  mark.meta = read_blob(select);
  return mark;
}

// ---- staging

StagedGeneration::StagedGeneration(const std::string& dir, const Options& options) : dir_(dir) {
  connection_ = std::make_unique<Connection>(dir_ + kFile);
  connection_->exec("PRAGMA page_size=" + std::to_string(options.page_bytes));
  connection_->exec("PRAGMA auto_vacuum=INCREMENTAL");
  connection_->exec("PRAGMA journal_mode=OFF");
  connection_->exec("PRAGMA synchronous=OFF");
  connection_->exec("PRAGMA locking_mode=EXCLUSIVE");
  connection_->exec("PRAGMA temp_store=MEMORY");
  connection_->exec("PRAGMA cache_size=-" + std::to_string(options.cache_bytes / 1024));
  connection_->exec(kSchema);
  pairs_ = std::make_unique<PairWriter>(*connection_);
  connection_->exec("BEGIN IMMEDIATE");
}

void StagedGeneration::put(uint32_t table, std::span<const kvs_pair> pairs) {
  for (const kvs_pair& pair : pairs) pairs_->put(table, sdk::view(pair.key), sdk::view(pair.value));
  // Commit in every call, so that a full disk is reported here and not by restore_commit.  The host
  // can abandon a restore, but cannot continue with a failed state.
  connection_->exec("COMMIT");
  connection_->exec("BEGIN IMMEDIATE");
}

void StagedGeneration::finish(const sdk::Applied& mark) {
  {
    Statement meta(*connection_, kPutMeta);
    put_meta(meta, kMarkRow, mark.at.term, mark.at.index, {});
    put_meta(meta, kBlobRow, 0, 0, mark.meta);
  }
  connection_->exec("COMMIT");
  pairs_.reset();
  connection_.reset();
  // Sync after closing the connection: closing another descriptor would release SQLite's locks.
  sdk::sync_file(dir_ + kFile);
  sdk::sync_dir(dir_);
}

}  // namespace kvstore::storage_sqlite
