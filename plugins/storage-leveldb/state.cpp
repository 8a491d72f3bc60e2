#include "state.hpp"

#include <kvstore/sdk/host.hpp>
#include <kvstore/sdk/slice.hpp>

#include <nlohmann/json.hpp>

#include "state_batch.hpp"
#include "state_format.hpp"

namespace kvstore::storage_leveldb {
namespace {

kvs_log_id applied_of(Database& db) {
  std::string value;
  kvs_log_id at{};
  if (!db.get(kAppliedKey, nullptr, &value) || !decode_applied(value, &at)) {
    throw corrupt_state("the applied mark is missing or damaged");
  }
  return at;
}

// Files that were written under a higher limit take the descriptors of clients and of the log.
void warn_of_many_files(const kvs_host* host, uint64_t files, uint64_t open_files_max) {
  if (files <= open_files_max) return;
  sdk::Host(host).log(KVS_LEVEL_WARN,
                      "the state has " + std::to_string(files) +
                          " value files, but open_files_max is " + std::to_string(open_files_max) +
                          ": raise it and the open file limit, or the node may run out and stop");
}

Options state_options(const sdk::StorageOptions& given) {
  Options options = parse_options(given.config_json, Role::kState, given.cache_percent);
  options.salvages = given.salvages;
  return options;
}

}  // namespace

State::State(const sdk::StorageOptions& options)
    : host_(options.host),
      options_(state_options(options)),
      generations_(options.dir, "leveldb"),
      latch_(options.latch),
      write_back_(options_.write_buffer_bytes / 2, options_.block_cache_bytes / 2, &options.latch) {
  const bool create = options.create;
  const uint64_t number =
      options.salvages ? generations_.current_or_only() : generations_.current();
  if (number == 0 && !create) throw corrupt_state("CURRENT is missing in " + options.dir);
  generations_.remove_others(number);
  sdk::GenerationDir dir = create ? generations_.create() : generations_.open(number);
  current_ = std::make_shared<Generation>(host_, std::move(dir), options_, create);
  if (create) {
    WriteBatch batch;
    batch.put(to_leveldb(kAppliedKey), encode_applied({}));
    current_->db().write(&batch, true);
    current_->dir().keep();
    generations_.set_current(current_->dir().number());
  }
  Database& db = current_->db();
  std::string meta, key, list;
  kvs_log_id applied{};
  const auto read = [&options](const auto& step) {
    return options.salvages ? sdk::unless_damaged(step) : (step(), true);
  };
  read([&] { finish_interrupted_write(db); });
  read([&] { db.get(kMetaKey, nullptr, &meta); });
  read([&] { applied = applied_of(db); });
  if (!read([&] { db.get(table_key(kOwnTable, kValueListKey, &key), nullptr, &list); }))
    list = current_->values().infer_record(*db.iterate(nullptr));
  warn_of_many_files(host_, ValueWriter::count_files(list), options_.open_files_max);
  current_->values().open(list, options.salvages);
  attach(current_, applied, std::move(meta));
  if (!options.salvages) collector_.emplace(&write_back_, &options.latch);
}

void State::attach(std::shared_ptr<Generation> generation, const kvs_log_id& applied,
                   std::string meta) {
  write_back_.attach({generation, &generation->db()}, &generation->values(), applied,
                     std::move(meta));
  generation_number_ = generation->dir().number();
  current_ = std::move(generation);
}

void State::write(const sdk::Batch& batch) {
  collector_->make_room(batch);
  write_back_.write(batch);
  if (batch.sync) write_back_.sync();
}

void State::check_files() const {
  generations_.check_files();
  const Layers layers = write_back_.current();
  layers.db->check_files();
  const ValueList& values = *layers.values;
  if (values.active == 0) return;
  // The collector may have begun another file, and removed this one.
  const std::string& path = values.files.at(values.active)->path();
  if (::access(path.c_str(), F_OK) != 0 && write_back_.current().values == layers.values)
    sdk::require_file(path);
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
                        {"value_files", layers.values->files.size()},
                        {"value_file_bytes", layers.values->bytes()},
                        {"moved_value_bytes", collector_ ? collector_->moved_bytes() : 0},
                        {"memory_bytes", db.property("leveldb.approximate-memory-usage")},
                        {"failed", latch_.is_set()}}
      .dump();
}

std::shared_ptr<Generation> State::new_generation() {
  return std::make_shared<Generation>(host_, generations_.create(), options_, /*create=*/true,
                                      /*waits_for_space=*/false);
}

void State::commit(std::shared_ptr<Generation> next, const sdk::Applied& applied) {
  WriteBatch batch;
  batch.put(to_leveldb(kAppliedKey), encode_applied(applied.at));
  if (!applied.meta.empty()) batch.put(to_leveldb(kMetaKey), applied.meta);
  next->db().wait_for_space(true);
  std::string key;
  const std::string list = next->values().list()->sync();
  if (!list.empty()) batch.put(to_leveldb(table_key(kOwnTable, kValueListKey, &key)), list);
  next->db().write(&batch, true);
  // Keep this generation even if the update of CURRENT fails: it may have taken effect.
  next->dir().keep();
  generations_.set_current(next->dir().number());
  current_->dir().discard();  // removed as soon as no view uses it
  attach(std::move(next), applied.at, applied.meta);
}

// ---- views

kvs_status View::get(uint32_t table, std::string_view key, sdk::ValueSink out) {
  std::string scratch;  // not a member, because an idle view would keep its largest value
  const ChangeBuffer::Value value = layers_.get(table, key, &scratch);
  return value ? out(*value) : KVS_E_NOT_FOUND;
}

void Iter::fill(sdk::PairSink& out) {
  const ValueList& values = *layers_.values;
  std::vector<BodyRead> reads;
  std::vector<std::pair<size_t, size_t>> targets;  // the pair and the offset in its value
  for (size_t pair = 0; it_.valid(); it_.next(), ++pair) {
    std::optional<Reference> reference = values.parse(it_.value());
    const auto defer = [&](char* value) {
      const std::string_view head = std::exchange(reference->head, {});
      targets.emplace_back(pair, head.copy(value, head.size()));
      reads.push_back({*reference});
    };
    const bool fits = reference ? out.add_read(it_.key(), reference->value_bytes(), defer)
                                : out.add(it_.key(), it_.value());
    if (!fits) break;
  }
  it_.check_status();
  for (size_t i = 0; i < reads.size(); ++i)
    reads[i].out = out.value_at(targets[i].first) + targets[i].second;
  values.read_all(reads);
}

void Iter::fill_heads(sdk::PairSink& out) {
  while (it_.valid() && out.add_head(it_.key(), layers_.head_of(it_.value()))) it_.next();
  it_.check_status();
}

// ---- restore

void Restore::put(uint32_t table, std::span<const kvs_pair> pairs) {
  for (const kvs_pair& pair : pairs) {
    batch_.put(to_leveldb(table_key(table, sdk::view(pair.key), &key_)),
               to_leveldb(next_->values().add(sdk::view(pair.value), state_.is_upgraded())));
    if (batch_.bytes() < kChunkBytes) continue;
    next_->db().write(&batch_, false);
    batch_.clear();
  }
  // Write in every call, so that a full disk is reported here and not by restore_commit.  The host
  // can abandon a restore, but cannot continue with a failed state.
  next_->values().write();
  next_->db().write(&batch_, false);
  batch_.clear();
  // Also finish background work now if it might not fit. It needs two memory tables and one merge.
  const Options& options = state_.options();
  const uint64_t needed = 2 * options.write_buffer_bytes + 25 * options.max_file_bytes;
  if (sdk::free_bytes(next_->dir().path()) < needed) next_->db().finish_background_work();
}

void Restore::commit(const sdk::Applied& applied) {
  commit_space_.release();
  state_.commit(next_, applied);
}

}  // namespace kvstore::storage_leveldb
