#include "state.hpp"

#include <kvstore/sdk/slice.hpp>
#include <kvstore/sdk/storage_rules.hpp>

#include <nlohmann/json.hpp>

#include "state_batch.hpp"
#include "state_format.hpp"

namespace kvstore::storage_leveldb {
namespace {

constexpr sdk::EngineTag kTag{"leveldb", KVS_STATE_ID, 1};

sdk::Error corrupt(const std::string& what) {
  return sdk::Error(KVS_E_CORRUPT, "leveldb state: " + what);
}

kvs_log_id applied_of(Database& db) {
  std::string value;
  kvs_log_id at{};
  if (!db.get(kAppliedKey, nullptr, &value) || !decode_applied(value, &at)) {
    throw corrupt("the applied mark is missing or damaged");
  }
  return at;
}

}  // namespace

State::State(const kvs_host* host, const kvs_storage_options& options)
    : host_(host),
      dir_(options, kTag),
      options_(parse_options(options.config_json, Role::kState)),
      generations_(dir_.path(), kTag.engine),
      write_back_(options_.write_buffer_bytes / 2, latch_.get()) {
  const uint64_t number = generations_.current();
  if (number == 0 && !dir_.is_new()) throw corrupt("CURRENT is missing in " + dir_.path());
  generations_.remove_others(number);
  const bool create = number == 0;
  sdk::GenerationDir dir = create ? generations_.create() : generations_.open(number);
  current_ = std::make_shared<Generation>(host, std::move(dir), options_, create);
  if (create) {
    WriteBatch batch;
    batch.put(to_leveldb(kAppliedKey), encode_applied(applied_));
    current_->db().write(&batch, true);
    current_->dir().keep();
    generations_.set_current(current_->dir().number());
  }
  Database& db = current_->db();
  finish_interrupted_write(db);
  std::string meta;
  db.get(kMetaKey, nullptr, &meta);
  attach(current_, applied_of(db), std::move(meta));
  if (dir_.is_new()) dir_.finish_create();
}

void State::attach(std::shared_ptr<Generation> generation, const kvs_log_id& applied,
                   std::string meta) {
  write_back_.attach({generation, &generation->db()}, applied, std::move(meta));
  generation_number_ = generation->dir().number();
  applied_ = applied;
  current_ = std::move(generation);
}

void State::write(const kvs_kv_batch& batch) {
  sdk::check_kv_batch(batch, applied_);
  const kvs_applied applied = sdk::copy_options(batch.applied);
  write_back_.write({batch.ops, batch.op_count}, applied);
  applied_ = applied.at;
  if ((batch.flags & KVS_KV_SYNC) != 0) write_back_.sync();
}

kvs_status State::get_many(uint32_t table, const kvs_slice* keys, uint32_t n, kvs_found_sink sink,
                           void* ctx) {
  sdk::check_table(table);
  const Layers layers = write_back_.current();
  std::string scratch;
  for (uint32_t i = 0; i < n; ++i) {
    const ChangeBuffer::Value value = layers.get(table, sdk::view(keys[i]), &scratch);
    const kvs_slice slice = value ? sdk::slice(*value) : kvs_slice{nullptr, 0};
    const kvs_status status = sink(ctx, i, value ? 1 : 0, &slice);
    if (status != KVS_OK) return status;
  }
  return KVS_OK;
}

std::string State::stats() {
  const Layers layers = write_back_.current();
  Database& db = *layers.db;
  uint64_t files = 0;
  for (int level = 0; level < 7; ++level) {
    files += db.property(("leveldb.num-files-at-level" + std::to_string(level)).c_str());
  }
  const std::string begin(1, '\0');
  const std::string end(1, '\x11');
  const leveldb::Range all(begin, end);
  uint64_t bytes = 0;
  db.raw().GetApproximateSizes(&all, 1, &bytes);
  return nlohmann::json{{"engine", "leveldb"},
                        {"generation", generation_number_.load()},
                        {"table_files", files},
                        {"table_bytes", bytes},
                        {"memory_bytes", db.property("leveldb.approximate-memory-usage")},
                        {"failed", latch_->is_set()}}
      .dump();
}

std::shared_ptr<Generation> State::new_generation() {
  return std::make_shared<Generation>(host_, generations_.create(), options_, /*create=*/true,
                                      /*waits_for_space=*/false);
}

void State::commit(std::shared_ptr<Generation> next, const kvs_applied& applied) {
  std::string meta(sdk::view(applied.meta));
  if (meta.empty()) meta = *write_back_.current().meta;
  WriteBatch batch;
  batch.put(to_leveldb(kAppliedKey), encode_applied(applied.at));
  if (!meta.empty()) batch.put(to_leveldb(kMetaKey), meta);
  next->db().wait_for_space(true);
  next->db().write(&batch, true);
  // Keep this generation even if the update of CURRENT fails: it may have taken effect.
  next->dir().keep();
  const kvs_status status = latch_->write(nullptr, [&] {
    generations_.set_current(next->dir().number());
    current_->dir().discard();  // removed as soon as no view uses it
    attach(std::move(next), applied.at, std::move(meta));
  });
  if (status != KVS_OK) latch_->check();
}

// ---- views

kvs_status View::applied(kvs_log_id* at, kvs_slice_sink meta, void* ctx) {
  *at = layers_.applied;
  if (meta == nullptr) return KVS_OK;
  const kvs_slice slice = sdk::slice(*layers_.meta);
  return meta(ctx, &slice);
}

kvs_status View::get(uint32_t table, std::string_view key, kvs_slice_sink sink, void* ctx) {
  sdk::check_table(table);
  const ChangeBuffer::Value value = layers_.get(table, key, &scratch_);
  if (!value) return KVS_E_NOT_FOUND;
  const kvs_slice slice = sdk::slice(*value);
  return sink(ctx, &slice);
}

kvs_status Iter::next(kvs_pair* out, uint32_t cap, uint64_t bytes_max, uint32_t* n) {
  sdk::require(cap > 0, "cap is 0");
  *n = 0;
  pairs_.clear();
  for (; it_.valid(); it_.next()) {
    const std::string_view key = it_.key();
    const std::string_view value = keys_only_ ? std::string_view() : it_.value();
    if (!pairs_.fits(key.size() + value.size(), cap, bytes_max)) break;
    pairs_.add(key, value);
  }
  it_.check_status();
  if (pairs_.count() == 0) return KVS_E_END;
  pairs_.export_to(out);
  *n = pairs_.count();
  return KVS_OK;
}

// ---- restore

void Restore::put(uint32_t table, const kvs_pair* pairs, uint32_t n) {
  sdk::check_table(table);
  for (uint32_t i = 0; i < n; ++i) {
    batch_.put(to_leveldb(table_key(table, sdk::view(pairs[i].key), &key_)),
               to_leveldb(sdk::view(pairs[i].value)));
    if (batch_.bytes() < kChunkBytes) continue;
    next_->db().write(&batch_, false);
    batch_.clear();
  }
  // Write in every call, so that a full disk is reported here and not by restore_commit.  The host
  // can abandon a restore, but cannot continue with a failed state.
  next_->db().write(&batch_, false);
  batch_.clear();
  // Also finish background work now if it might not fit. It needs two memory tables and one merge.
  const Options& options = state_.options();
  const uint64_t needed = 2 * options.write_buffer_bytes + 25 * options.max_file_bytes;
  if (sdk::free_bytes(next_->dir().path()) < needed) next_->db().finish_background_work();
}

void Restore::commit(const kvs_applied& applied) {
  sdk::check_slice(applied.meta);
  commit_space_.release();
  state_.commit(next_, applied);
}

}  // namespace kvstore::storage_leveldb
