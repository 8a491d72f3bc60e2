// A complete storage plugin in memory: kvstore.log/1 and kvstore.state/1.  Nothing survives a
// close.
//
// The SDK's tables validate the arguments, convert exceptions to statuses and apply the limits of
// reads.  <kvstore/sdk/log_table.hpp> and <kvstore/sdk/state_table.hpp> describe the classes.
#include <algorithm>
#include <array>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <string>

#include <kvstore/sdk/log_table.hpp>
#include <kvstore/sdk/options.hpp>
#include <kvstore/sdk/plugin.hpp>
#include <kvstore/sdk/state_table.hpp>

namespace sdk = kvstore::sdk;

namespace {

void require_new(const sdk::StorageOptions& options) {
  if (!options.create) throw sdk::Error(KVS_E_NOT_FOUND, "the data was only in memory and is lost");
}

// ---- kvstore.log/1

class Log {
 public:
  explicit Log(const sdk::StorageOptions& options) { require_new(options); }

  void write(const kvs_log_write& w) {
    std::lock_guard lock(mutex_);
    if ((w.flags & KVS_LOG_SET_HARD_STATE) != 0) hard_ = w.hard;
    if ((w.flags & KVS_LOG_TRUNCATE) != 0) entries_.resize(w.truncate_from - 1 - base_.index);
    for (const kvs_entry& e : std::span(w.entries, w.entry_count)) {
      entries_.push_back({e.id, e.kind, e.crc32c, std::string(sdk::view(e.data))});
    }
  }
  void compact(const kvs_log_id& upto) {
    std::lock_guard lock(mutex_);
    for (; base_.index < upto.index; entries_.pop_front()) base_ = entries_.front().id;
  }
  void reset(const kvs_log_id& base) {
    std::lock_guard lock(mutex_);
    entries_.clear();
    base_ = base;
  }

  sdk::LogState state() {
    std::lock_guard lock(mutex_);
    return {hard_, base_, last()};
  }
  kvs_status read(uint64_t first, sdk::EntrySink& out) {
    std::lock_guard lock(mutex_);  // the ABI allows calling a sink under a lock
    if (first <= base_.index) return KVS_E_COMPACTED;
    if (first > last().index) return KVS_E_END;
    for (uint64_t i = first - base_.index - 1; i < entries_.size(); ++i) {
      const Entry& e = entries_[i];
      if (!out.add({e.id, e.kind, e.crc32c, sdk::slice(e.data)})) break;
    }
    return KVS_OK;
  }
  kvs_status term(uint64_t index, uint64_t* term) {
    std::lock_guard lock(mutex_);
    if (index < base_.index) return KVS_E_COMPACTED;
    if (index > last().index) return KVS_E_END;
    *term = index == base_.index ? base_.term : entries_[index - base_.index - 1].id.term;
    return KVS_OK;
  }

 private:
  struct Entry {
    kvs_log_id id;
    uint32_t kind;
    uint32_t crc32c;
    std::string data;
  };
  kvs_log_id last() const { return entries_.empty() ? base_ : entries_.back().id; }

  std::mutex mutex_;
  kvs_hard_state hard_{};
  kvs_log_id base_{};
  std::deque<Entry> entries_;  // base_.index + 1 ...
};

// ---- kvstore.state/1

using Table = std::map<std::string, std::string, std::less<>>;

struct Data {
  std::array<Table, KVS_STATE_TABLES> tables;
  sdk::Applied applied;
};

// Views share the data.  A write copies it first if a view is open.
struct State {
  explicit State(const sdk::StorageOptions& options)
      : views_max(sdk::Options(options.config_json)
                      .unsigned_integer("views_max", UINT64_MAX, 1, UINT64_MAX)) {
    require_new(options);
  }

  void write(const sdk::Batch& batch) {
    std::lock_guard lock(mutex);
    if (data.use_count() > 1) data = std::make_shared<Data>(*data);
    for (const kvs_kv_op& op : batch.ops) {
      Table& table = data->tables[op.table];
      const std::string key(sdk::view(op.key));
      const std::string_view value = sdk::view(op.value);
      if (op.kind == KVS_KV_PUT) {
        table[key] = value;
      } else if (op.kind == KVS_KV_DELETE) {
        table.erase(key);
      } else if (value.empty() || key < value) {
        table.erase(table.lower_bound(key), value.empty() ? table.end() : table.lower_bound(value));
      }
    }
    data->applied.at = batch.at;
    if (!batch.meta.empty()) data->applied.meta = batch.meta;
  }

  // The default opens a view, which views_max could refuse.
  kvs_status get_many(uint32_t table, std::span<const kvs_slice> keys, sdk::FoundSink out) {
    const Table& pairs = data->tables[table];  // only this thread changes it
    for (size_t i = 0; i < keys.size(); ++i) {
      const auto pair = pairs.find(sdk::view(keys[i]));
      const kvs_status status = pair == pairs.end() ? out(i, std::nullopt) : out(i, pair->second);
      if (status != KVS_OK) return status;
    }
    return KVS_OK;
  }

  kvs_log_id sync() {
    std::lock_guard lock(mutex);
    return data->applied.at;
  }

  const uint64_t views_max;
  std::mutex mutex;
  std::shared_ptr<Data> data = std::make_shared<Data>();
  uint64_t views = 0;
};

struct View {
  explicit View(State& s) : state(s) {
    std::lock_guard lock(state.mutex);
    if (state.views == state.views_max) throw sdk::Error(KVS_E_BUSY, "all views are in use");
    ++state.views;
    data = state.data;
  }
  ~View() {
    std::lock_guard lock(state.mutex);  // the writer reads use_count() under this lock
    data.reset();
    --state.views;
  }

  sdk::Applied applied() const { return data->applied; }
  kvs_status get(uint32_t table, std::string_view key, sdk::ValueSink out) const {
    const auto pair = data->tables[table].find(key);
    return pair == data->tables[table].end() ? KVS_E_NOT_FOUND : out(pair->second);
  }

  State& state;
  std::shared_ptr<const Data> data;
};

class Iter {
 public:
  Iter(View& view, const sdk::Range& range) : reverse_(range.reverse) {
    const Table& table = view.data->tables[range.table];
    begin_ = table.lower_bound(range.lower);
    end_ = range.upper ? table.lower_bound(*range.upper) : table.end();
  }

  void fill(sdk::PairSink& out) {
    while (begin_ != end_) {
      const auto& [key, value] = reverse_ ? *std::prev(end_) : *begin_;
      if (!out.add(key, value)) return;
      reverse_ ? --end_ : ++begin_;
    }
  }

 private:
  const bool reverse_;
  Table::const_iterator begin_, end_;  // the pairs that remain
};

class Restore {
 public:
  explicit Restore(State& state) : state_(state) {}

  void put(uint32_t table, std::span<const kvs_pair> pairs) {
    for (const kvs_pair& pair : pairs) {
      data_->tables[table].emplace(sdk::view(pair.key), sdk::view(pair.value));
    }
  }
  void commit(const sdk::Applied& applied) {
    data_->applied = applied;
    std::lock_guard lock(state_.mutex);
    state_.data = std::move(data_);
  }

 private:
  State& state_;
  std::shared_ptr<Data> data_ = std::make_shared<Data>();
};

// ---- the plugin

constexpr kvs_log_api kLog = sdk::log_table<Log>();
constexpr kvs_state_api kState = sdk::state_table<State, View, Iter, Restore>();

constexpr kvs_plugin_manifest kManifest = sdk::manifest<kLog, kState>({
    .id = "kvstore.storage-memory",
    .version = "0.1.0",
    .summary = "Log and state in memory",
    .config_schema = R"({"type": "object", "additionalProperties": false, "properties": {
      "views_max": {"type": "integer", "minimum": 1, "description": "Limit on open views."}}})",
});

}  // namespace

KVS_PLUGIN_ENTRY(kManifest)
