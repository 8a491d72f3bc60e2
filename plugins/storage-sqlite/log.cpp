#include "log.hpp"

#include <algorithm>
#include <filesystem>
#include <limits>

#include <kvstore/sdk/file.hpp>
#include <kvstore/sdk/slice.hpp>

#include <nlohmann/json.hpp>

namespace kvstore::storage_sqlite {
namespace {

constexpr const char* kDirectory = "/sqlite-log";
constexpr const char* kLogFile = "/log.db";
// Compacted entries are deleted incrementally, so that no single call is slow.  A compaction
// deletes up to kSweepPerCompaction entries.  A write deletes up to kSweepPerWrite plus two for
// each entry that it appends, so deletion outpaces appending.
constexpr uint64_t kSweepPerCompaction = 2048;
constexpr uint64_t kSweepPerWrite = 64;
// Free pages to release in one compaction.
constexpr uint64_t kShrinkPerCompaction = 2048;
// Log indexes are stored as rowids, which are signed.
constexpr uint64_t kIndexMax = std::numeric_limits<int64_t>::max();

// Table meta has three rows, each with a checksum: 1 is the hard state (term, voted_for, commit), 2
// the base (term, index), and 3 a counter that gives a sync something to write.
constexpr const char* kLogSchema = R"sql(
  CREATE TABLE IF NOT EXISTS meta(id INTEGER PRIMARY KEY, a INTEGER, b INTEGER, c INTEGER, sum INTEGER);
  CREATE TABLE IF NOT EXISTS entries(idx INTEGER PRIMARY KEY, term INTEGER, kind INTEGER, crc INTEGER,
                                     data BLOB);
)sql";
enum LogMetaRow : uint64_t { kHardRow = 1, kBaseRow = 2, kLogSyncRow = 3 };

sdk::Error corrupt_log(const std::string& what) {
  return sdk::Error(KVS_E_CORRUPT, "sqlite log: " + what);
}

struct MetaRecord {
  uint64_t a = 0;
  uint64_t b = 0;
  uint64_t c = 0;
};

uint64_t meta_sum(uint64_t id, const MetaRecord& m) {
  return row_sum(id, {reinterpret_cast<const char*>(&m), sizeof m}, {});
}

void put_meta(Statement& statement, uint64_t id, const MetaRecord& m) {
  statement.run_with(id, m.a, m.b, m.c, meta_sum(id, m));
}

// `statement` must be prepared from kSelectLogMeta.
MetaRecord get_log_meta(Statement& statement, uint64_t id) {
  Resetter resetter(statement);
  statement.bind(1, id);
  if (!statement.step()) throw corrupt_log("record " + std::to_string(id) + " is missing");
  MetaRecord m{statement.number(0), statement.number(1), statement.number(2)};
  if (statement.number(3) != meta_sum(id, m)) {
    throw corrupt_log("record " + std::to_string(id) + " is damaged");
  }
  return m;
}

constexpr const char* kSelectLogMeta = "SELECT a,b,c,sum FROM meta WHERE id=?1";

Held held(const kvs_hard_state& hard, const kvs_log_id& last) {
  return {last, hard.term, hard.voted_for};
}

// A read transaction that lasts for one call.
class ReadScope {
 public:
  explicit ReadScope(LogReader& reader) : reader_(reader) { reader_.begin.run(); }
  ReadScope(const ReadScope&) = delete;
  ReadScope& operator=(const ReadScope&) = delete;
  ~ReadScope() {
    reader_.select_entries.reset();
    reader_.select_term.reset();
    reader_.end.run_ignoring_errors();
  }

 private:
  LogReader& reader_;
};

}  // namespace

LogReader::LogReader(const std::string& path, const Options& options) : connection(path) {
  prepare_reader(connection, options);
  begin = Statement(connection, "BEGIN");
  end = Statement(connection, "ROLLBACK");
  select_base = Statement(connection, kSelectLogMeta);
  select_entries = Statement(
      connection, "SELECT idx,term,kind,crc,data FROM entries WHERE idx>=?1 ORDER BY idx");
  select_term = Statement(connection, "SELECT term FROM entries WHERE idx=?1");
}

kvs_log_id LogReader::base() {
  const MetaRecord m = get_log_meta(select_base, kBaseRow);
  return {m.a, m.b};
}

Log::Log(const sdk::StorageOptions& options)
    : options_(parse_options(options.config_json, Role::kLog, options.cache_percent)),
      latch_(options.latch),
      db_dir_(options.dir + kDirectory) {
  if (options.create) {
    sdk::create_dirs(db_dir_);
  } else if (!std::filesystem::exists(db_dir_ + kLogFile)) {
    throw corrupt_log("the database is missing in " + db_dir_);
  }
  open_mark_ = std::make_unique<OpenMark>(db_dir_, kLogFile + 1);
  open_database(options.create);
  recover();
  open_mark_->begin(held(hard_, last_));
  writer_->keep_wal(false);
}

void Log::open_database(bool create) {
  writer_ = std::make_unique<Connection>(db_dir_ + kLogFile);
  writer_->keep_wal(true);  // a failed open leaves OPEN, which requires the write-ahead file
  prepare_writer(*writer_, db_dir_, options_, kLogSchema, create);
  put_meta_ = Statement(*writer_, "REPLACE INTO meta(id,a,b,c,sum) VALUES(?1,?2,?3,?4,?5)");
  insert_ =
      Statement(*writer_, "INSERT INTO entries(idx,term,kind,crc,data) VALUES(?1,?2,?3,?4,?5)");
  truncate_ = Statement(*writer_, "DELETE FROM entries WHERE idx>=?1");
  delete_range_ = Statement(*writer_, "DELETE FROM entries WHERE idx>=?1 AND idx<?2");
  delete_all_ = Statement(*writer_, "DELETE FROM entries");
  if (create) {
    writer_->transact([&] {
      store_hard_state(hard_);
      store_base(base_);
    });
  }
  readers_ = std::make_unique<ReaderPool<LogReader>>(
      options_.readers_idle, options_.readers_max,
      [this] { return std::make_unique<LogReader>(db_dir_ + kLogFile, options_); });
}

void Log::recover() {
  Statement meta(*writer_, kSelectLogMeta);
  const MetaRecord hard = get_log_meta(meta, kHardRow);
  hard_ = {hard.a, hard.b, hard.c};
  const MetaRecord base = get_log_meta(meta, kBaseRow);
  base_ = last_ = {base.a, base.b};
  sweep_from_ = base_.index + 1;
  Statement ends(*writer_,
                 "SELECT * FROM (SELECT idx,term FROM entries ORDER BY idx LIMIT 1) UNION ALL "
                 "SELECT * FROM (SELECT idx,term FROM entries ORDER BY idx DESC LIMIT 1)");
  if (!ends.step()) return;
  const uint64_t first = ends.number(0);
  if (!ends.step()) throw corrupt_log("the last entry cannot be read");
  const kvs_log_id last{ends.number(1), ends.number(0)};
  ends.reset();
  if (first > base_.index + 1) {
    throw corrupt_log("entry " + std::to_string(base_.index + 1) + " is missing");
  }
  sweep_from_ = first;
  if (last.index > base_.index) last_ = last;
}

void Log::store_hard_state(const kvs_hard_state& hard) {
  put_meta(put_meta_, kHardRow, {hard.term, hard.voted_for, hard.commit});
}

void Log::store_base(const kvs_log_id& base) {
  put_meta(put_meta_, kBaseRow, {base.term, base.index, 0});
}

void Log::publish(const kvs_hard_state& hard, const kvs_log_id& base, const kvs_log_id& last) {
  std::lock_guard lock(mutex_);
  hard_ = hard;
  base_ = base;
  last_ = last;
}

// Rows that are too damaged to be deleted stay behind.  Nothing reads them.
template <typename Change>
void Log::transact_and_sweep(uint64_t count_max, uint64_t base_index, const Change& change) {
  if (sweep_from_ > base_index) return writer_->transact(change);
  const uint64_t end = std::min(base_index + 1, sweep_from_ + count_max);
  const bool is_swept = sdk::unless_damaged([&] {
    writer_->transact([&] {
      change();
      delete_range_.run_with(sweep_from_, end);
    });
  });
  if (!is_swept) writer_->transact(change);
  sweep_from_ = end;
}

void Log::insert_entries(const kvs_log_write& w) {
  for (uint64_t i = 0; i < w.entry_count; ++i) {
    const kvs_entry& e = w.entries[i];
    insert_.run_with(e.id.index, e.id.term, e.kind, e.crc32c, sdk::view(e.data));
  }
}

void Log::write(const kvs_log_write& w) {
  const kvs_log_id last = sdk::last_after(w, *this);
  if (last.index > kIndexMax) throw sdk::Error(KVS_E_INVALID, "the entry index exceeds 2^63-1");
  const bool sync = (w.flags & KVS_LOG_SYNC) != 0;
  const bool sets_hard = (w.flags & KVS_LOG_SET_HARD_STATE) != 0;
  const bool truncates = (w.flags & KVS_LOG_TRUNCATE) != 0 && w.truncate_from <= last_.index;
  if (!sync && !sets_hard && !truncates && w.entry_count == 0) return;
  const Held next = held(sets_hard ? w.hard : hard_, last);
  open_mark_->before(next);
  writer_->set_full_sync(sync);
  transact_and_sweep(kSweepPerWrite + 2 * w.entry_count, base_.index, [&] {
    if (sets_hard) store_hard_state(w.hard);
    if (truncates) truncate_.run_with(w.truncate_from);
    insert_entries(w);
    // A transaction without changes would not be synced.
    if (sync && !sets_hard && w.entry_count == 0)
      put_meta(put_meta_, kLogSyncRow, {++empty_syncs_, 0, 0});
  });
  if (sync) open_mark_->synced(next);
  publish(sets_hard ? w.hard : hard_, base_, last);
}

void Log::compact(const kvs_log_id& upto) {
  writer_->set_full_sync(false);
  transact_and_sweep(kSweepPerCompaction, upto.index, [&] { store_base(upto); });
  const uint64_t kept_bytes_max = garbage_share_.bytes_max(sdk::free_bytes(db_dir_));
  sdk::unless_damaged([&] {
    writer_->shrink(kShrinkPerCompaction, kept_bytes_max);
    if (size_of_file(db_dir_ + kLogFile + "-wal") > kept_bytes_max) writer_->checkpoint_truncate();
  });
  publish(hard_, upto, last_);
}

void Log::reset(const kvs_log_id& base) {
  if (base.index >= kIndexMax) throw sdk::Error(KVS_E_INVALID, "the base index exceeds 2^63-2");
  const Held next = held(hard_, base);
  open_mark_->before(next);
  writer_->set_full_sync(true);
  writer_->transact([&] {
    delete_all_.run();
    store_base(base);
  });
  open_mark_->synced(next);
  sweep_from_ = base.index + 1;
  publish(hard_, base, base);
}

sdk::LogState Log::state() const {
  std::lock_guard lock(mutex_);
  return {hard_, base_, last_};
}

kvs_status Log::read(uint64_t first, sdk::EntrySink& out) {
  auto reader = readers_->take(ReaderPool<LogReader>::AtLimit::kWait);
  ReadScope scope(*reader);
  const kvs_log_id base = reader->base();
  if (first <= base.index) return KVS_E_COMPACTED;
  if (first > kIndexMax) return KVS_E_END;
  Statement& row = reader->select_entries;
  row.bind(1, first);
  uint64_t index = first;
  for (; row.step(); ++index) {
    if (row.number(0) != index) throw corrupt_log("entry " + std::to_string(index) + " is missing");
    const kvs_entry entry{{row.number(1), index},
                          static_cast<uint32_t>(row.number(2)),
                          static_cast<uint32_t>(row.number(3)),
                          sdk::slice(row.bytes(4))};
    if (!out.add(entry)) return KVS_OK;
  }
  return index == first ? KVS_E_END : KVS_OK;
}

kvs_status Log::term(uint64_t index, uint64_t* term) {
  {
    std::lock_guard lock(mutex_);
    if (index < base_.index) return KVS_E_COMPACTED;
    if (index > last_.index) return KVS_E_END;
    if (index == base_.index || index == last_.index) {
      *term = index == base_.index ? base_.term : last_.term;
      return KVS_OK;
    }
  }
  auto reader = readers_->take(ReaderPool<LogReader>::AtLimit::kWait);
  ReadScope scope(*reader);
  const kvs_log_id base = reader->base();
  if (index < base.index) return KVS_E_COMPACTED;
  if (index == base.index) {
    *term = base.term;
    return KVS_OK;
  }
  reader->select_term.bind(1, index);
  if (!reader->select_term.step()) return KVS_E_END;  // truncated concurrently
  *term = reader->select_term.number(0);
  return KVS_OK;
}

bool Log::scrub_step() {
  return scrubber_.step(db_dir_ + kLogFile);
}

void Log::check_files() const {
  Scrubber::check_files(db_dir_ + kLogFile);
}

std::string Log::stats() {
  const sdk::LogState s = state();
  return nlohmann::json{{"engine", "sqlite"},
                        {"base_index", s.base.index},
                        {"last_index", s.last.index},
                        {"database_bytes", size_of_file(db_dir_ + kLogFile)},
                        {"wal_bytes", size_of_file(db_dir_ + kLogFile + "-wal")},
                        {"failed", latch_.is_set()}}
      .dump();
}

}  // namespace kvstore::storage_sqlite
