#include "state.hpp"

#include <kvstore/sdk/slice.hpp>

#include <nlohmann/json.hpp>

namespace kvstore::storage_sqlite {
namespace {

using AtLimit = StateReaderPool::AtLimit;

}  // namespace

State::State(const sdk::StorageOptions& options)
    : options_(parse_options(options.config_json, Role::kState, options.cache_percent)),
      salvages_(options.salvages),
      generations_(options.dir, "sqlite"),
      latch_(options.latch) {
  const bool create = options.create;
  const uint64_t number = salvages_ ? generations_.current_or_only() : generations_.current();
  if (number == 0 && !create) throw corrupt_state("CURRENT is missing in " + options.dir);
  generations_.remove_others(number);
  sdk::GenerationDir dir = create ? generations_.create() : generations_.open(number);
  current_ = std::make_shared<Generation>(std::move(dir), options_, create);
  if (create) {
    current_->dir().keep();
    generations_.set_current(current_->dir().number());
  }
  if (!salvages_) applied_ = current_->mark().at;
}

std::shared_ptr<Generation> State::current() const {
  std::lock_guard lock(mutex_);
  return current_;
}

void State::write(const sdk::Batch& batch) {
  writer_thread_.store(std::this_thread::get_id());
  current_->write(batch);
  std::lock_guard lock(mutex_);
  applied_ = batch.at;
}

kvs_log_id State::sync() {
  std::shared_ptr<Generation> generation;
  kvs_log_id at;
  {
    std::lock_guard lock(mutex_);
    generation = current_;
    at = applied_;
  }
  generation->sync();
  return at;
}

kvs_status State::get_many(uint32_t table, std::span<const kvs_slice> keys, sdk::FoundSink out) {
  return current_->get_many(table, keys, out);
}

std::string State::stats() {
  std::shared_ptr<Generation> generation = current();
  return nlohmann::json{{"engine", "sqlite"},
                        {"generation", generation->dir().number()},
                        {"database_bytes", generation->file_bytes("")},
                        {"wal_bytes", generation->file_bytes("-wal")},
                        {"views", generation->readers().taken()},
                        {"failed", latch_.is_set()}}
      .dump();
}

sdk::GenerationDir State::new_generation() {
  return generations_.create();
}

void State::commit(StagedGeneration& staged, sdk::GenerationDir dir, const sdk::Applied& applied) {
  staged.finish(applied);
  auto next = std::make_shared<Generation>(std::move(dir), options_, false);
  // Keep this generation even if the update of CURRENT fails: it may have taken effect.
  next->dir().keep();
  generations_.set_current(next->dir().number());
  std::lock_guard lock(mutex_);
  current_->dir().discard();
  current_ = std::move(next);
  applied_ = applied.at;
}

// ---- views

View::View(State& state)
    : salvages_(state.salvages()),
      generation_(state.current()),
      lease_(generation_->readers().take(state.on_writer_thread() ? AtLimit::kExceed
                                                                  : AtLimit::kFail)) {
  const auto begin = [this] { at_ = lease_->begin(); };
  salvages_ ? void(sdk::unless_damaged(begin)) : begin();
}

View::~View() {
  lease_->end();
}

sdk::Applied View::applied() {
  return {at_, lease_->meta()};
}

kvs_status View::get(uint32_t table, std::string_view key, sdk::ValueSink out) {
  Statement& select = lease_->select_value();
  Resetter resetter(select);
  select.bind_all(table, key);
  if (!select.step()) {
    check_neighbours(table, key);
    return KVS_E_NOT_FOUND;
  }
  const std::string_view value = select.bytes(0);
  if (select.number(1) != pair_sum(table, key, value)) throw corrupt_state("a pair is damaged");
  return out(value);
}

// A damaged key can mislead a search.  That then ends beside it.  It is either the wanted key, or
// out of order.
void View::check_neighbours(uint32_t table, std::string_view key) {
  for (const bool is_before : {false, true}) {
    const ScanShape shape{is_before, is_before};
    Statement scan = reader().acquire_scan(shape);
    scan.bind_all(table, is_before ? std::string_view("") : key);
    if (is_before) scan.bind(3, key);
    if (scan.step() && scan.number(2) != pair_sum(table, scan.bytes(0), scan.bytes(1))) {
      const std::string damaged(scan.bytes(0));
      if (scan.number(2) == pair_sum(table, key, scan.bytes(1)) ||
          (scan.step() && (is_before ? scan.bytes(0) >= damaged : scan.bytes(0) <= damaged)))
        throw corrupt_state("a pair is damaged");
    }
    reader().release_scan(shape, std::move(scan));
  }
}

Iter::Iter(View& view, const sdk::Range& range)
    : view_(view),
      range_(range),
      shape_{range.reverse, range.upper.has_value(), view.salvages() && range.keys_only},
      scan_(view.reader().acquire_scan(shape_)) {
  scan_.bind_all(range.table, std::string_view(range.lower));
  if (range.upper) scan_.bind(3, std::string_view(*range.upper));
  has_row_ = scan_.step();
}

Iter::~Iter() {
  view_.reader().release_scan(shape_, std::move(scan_));
}

void Iter::fill(sdk::PairSink& out) {
  if (failure_) std::rethrow_exception(failure_);
  while (has_row_) {
    const std::string_view key = scan_.bytes(0);
    // One checksum covers both, so a scan of keys reads the values too.  The sink drops them.
    const std::string_view value = scan_.bytes(1);
    if (!out.add(key, value)) return;
    if (!shape_.is_unchecked && scan_.number(2) != pair_sum(range_.table, key, value))
      throw corrupt_state("a pair is damaged");
    try {
      has_row_ = scan_.step();
    } catch (const sdk::Error&) {
      failure_ = std::current_exception();  // the pairs before it are intact
      return;
    }
  }
}

// ---- restore

void Restore::put(uint32_t table, std::span<const kvs_pair> pairs) {
  staged_.put(table, pairs);
}

void Restore::commit(const sdk::Applied& applied) {
  commit_space_.release();
  state_.commit(staged_, std::move(dir_), applied);
}

}  // namespace kvstore::storage_sqlite
