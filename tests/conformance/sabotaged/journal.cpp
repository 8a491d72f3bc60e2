// A log and a state in memory, each with a journal file.  The option "method" selects the system
// calls, and KVS_SABOTAGE a fault that only a crash reveals.
#include <array>
#include <condition_variable>
#include <deque>
#include <map>
#include <mutex>

#include <kvstore/sdk/log_table.hpp>
#include <kvstore/sdk/plugin.hpp>
#include <kvstore/sdk/state_table.hpp>

#include "journal_file.hpp"

namespace kvstore::sabotage {
namespace {

constexpr const char* kSchema = R"({"type": "object", "additionalProperties": false, "properties":
  {"method": {"type": "string", "enum": ["pwrite", "dsync", "writev", "stdio", "mmap"]}}})";

// The host has checked the options against the schema.
std::string method_of(const sdk::StorageOptions& options) {
  for (const char* method : {"dsync", "writev", "stdio", "mmap"}) {
    if (sdk::view(options.config_json).find(method) != std::string_view::npos) return method;
  }
  return "pwrite";
}

std::string encode_id(const kvs_log_id& id) {
  return encode(id.term) + encode(id.index);
}

enum Record : uint64_t { kHard = 1, kTruncate, kEntry, kBase, kReset, kChange, kMark };

class Log {
 public:
  explicit Log(const sdk::StorageOptions& options) : journal_(options.dir, method_of(options)) {
    if (options.create) {
      journal_.replace("");
    } else {
      apply(journal_.open());
    }
  }

  void write(const kvs_log_write& w) {
    std::string records;
    if ((w.flags & KVS_LOG_SET_HARD_STATE) != 0) records += hard_record(w.hard);
    if ((w.flags & KVS_LOG_TRUNCATE) != 0) records += encode(kTruncate) + encode(w.truncate_from);
    for (const kvs_entry& e : std::span(w.entries, w.entry_count)) {
      records += encode(kEntry) + encode_id(e.id) + encode(e.kind) + encode(e.crc32c) +
                 encode(sdk::view(e.data));
    }
    add(records);
    if ((w.flags & KVS_LOG_SYNC) != 0 && !is("ignores-log-sync")) journal_.commit();
  }

  void compact(const kvs_log_id& upto) { add(encode(kBase) + encode_id(upto)); }

  void reset(const kvs_log_id& base) {
    const std::string records = hard_record(state().hard) + encode(kReset) + encode_id(base);
    if (is("reset-not-durable")) return add(records);
    journal_.replace(records);
    apply(records);
  }

  sdk::LogState state() {
    const std::lock_guard lock(mutex_);
    return {hard_, base_, entries_.empty() ? base_ : entries_.back().first.id};
  }

  kvs_status read(uint64_t first, sdk::EntrySink& out) {
    const std::lock_guard lock(mutex_);
    if (first <= base_.index) return KVS_E_COMPACTED;
    if (first > base_.index + entries_.size()) return KVS_E_END;
    for (size_t i = first - base_.index - 1; i < entries_.size(); ++i) {
      kvs_entry entry = entries_[i].first;
      entry.data = sdk::slice(entries_[i].second);
      if (!out.add(entry)) break;
    }
    return KVS_OK;
  }

  kvs_status term(uint64_t index, uint64_t* term) {
    const std::lock_guard lock(mutex_);
    if (index < base_.index) return KVS_E_COMPACTED;
    if (index > base_.index + entries_.size()) return KVS_E_END;
    *term = index == base_.index ? base_.term : entries_[index - base_.index - 1].first.id.term;
    return KVS_OK;
  }

 private:
  static std::string hard_record(const kvs_hard_state& hard) {
    return encode(kHard) + encode(hard.term) + encode(hard.voted_for) + encode(hard.commit);
  }

  void add(const std::string& records) {
    journal_.append(records);
    apply(records);
  }

  void apply(std::string_view records) {
    const std::lock_guard lock(mutex_);
    for (Decoder in{records}; !in.rest.empty();) {
      const uint64_t record = in.number();
      if (record == kHard) {
        hard_ = {in.number(), in.number(), in.number()};
      } else if (record == kTruncate) {
        const uint64_t from = in.number();
        while (!entries_.empty() && entries_.back().first.id.index >= from) entries_.pop_back();
      } else if (record == kEntry) {
        const kvs_entry entry{{in.number(), in.number()},
                              static_cast<uint32_t>(in.number()),
                              static_cast<uint32_t>(in.number()),
                              {}};
        entries_.emplace_back(entry, in.bytes());
      } else if (record == kBase || record == kReset) {
        base_ = {in.number(), in.number()};
        if (record == kReset) entries_.clear();
        while (!entries_.empty() && entries_[0].first.id.index <= base_.index) entries_.pop_front();
      } else {
        throw sdk::Error(KVS_E_CORRUPT, "the journal has an unknown record");
      }
    }
  }

  Journal journal_;
  std::mutex mutex_;  // guards the rest
  kvs_hard_state hard_{};
  kvs_log_id base_{};
  std::deque<std::pair<kvs_entry, std::string>> entries_;
};

using Table = std::map<std::string, std::string, std::less<>>;

struct Data {
  std::array<Table, KVS_STATE_TABLES> tables;
  sdk::Applied applied;

  void apply(std::string_view records) {
    for (Decoder in{records}; !in.rest.empty();) {
      const uint64_t record = in.number();
      if (record == kMark) {
        applied.at = {in.number(), in.number()};
        if (const std::string_view meta = in.bytes(); !meta.empty()) applied.meta = meta;
        continue;
      }
      if (record != kChange) throw sdk::Error(KVS_E_CORRUPT, "the journal has an unknown record");
      const uint64_t kind = in.number();
      Table& table = tables[in.number() % KVS_STATE_TABLES];
      const std::string key(in.bytes());
      const std::string_view value = in.bytes();
      if (kind == KVS_KV_PUT) table[key] = value;
      if (kind == KVS_KV_DELETE) table.erase(key);
      if (kind == KVS_KV_DELETE_RANGE && (value.empty() || key < value)) {
        table.erase(table.lower_bound(key), value.empty() ? table.end() : table.lower_bound(value));
      }
    }
  }
};

std::string change_record(const kvs_kv_op& op) {
  return encode(kChange) + encode(op.kind) + encode(op.table) + encode(sdk::view(op.key)) +
         encode(op.kind == KVS_KV_DELETE ? "" : sdk::view(op.value));
}

std::string mark_record(const kvs_log_id& at, std::string_view meta) {
  return encode(kMark) + encode_id(at) + encode(meta);
}

class State {
 public:
  explicit State(const sdk::StorageOptions& options)
      : next_dir_(options.dir + "/next"), journal_(options.dir, method_of(options)) {
    if (options.create) {
      journal_.replace("");
    } else {
      data_.apply(journal_.open());
    }
    if (std::filesystem::exists(next_dir_ + "/journal"))
      data_.apply(next_.emplace(next_dir_, "pwrite").open());
  }

  void write(const sdk::Batch& batch) {
    const std::lock_guard lock(mutex_);
    std::string records;
    for (const kvs_kv_op& op : batch.ops) records += change_record(op);
    if (is("mark-in-second-transaction")) {
      add(std::exchange(records, ""));
      journal_.commit();
    }
    add(records + mark_record(batch.at, batch.meta));
    if (batch.sync && !is("ignores-kv-sync")) journal_.commit();
    written_.notify_all();
  }

  kvs_log_id sync() {
    std::unique_lock lock(mutex_);
    if (!is("state-sync-does-nothing")) journal_.commit();
    if (is("sync-reports-a-later-mark")) {
      const uint64_t durable = data_.applied.at.index;
      written_.wait_for(lock, std::chrono::seconds(1),
                        [&] { return data_.applied.at.index != durable; });
    }
    return data_.applied.at;
  }

  Data copy() {
    const std::lock_guard lock(mutex_);
    return data_;
  }

  void replace(const std::string& records) {
    const std::lock_guard lock(mutex_);
    journal_.replace(records);
    data_ = {};
    data_.apply(records);
  }

 private:
  void add(const std::string& records) {
    appended_bytes_ += records.size();
    if (is("leaves-old-file-unsynced") && appended_bytes_ > (16u << 20) && !next_) {
      sdk::create_dirs(next_dir_);
      next_.emplace(next_dir_, "pwrite").replace("");
    }
    (next_ ? *next_ : journal_).append(records);
    if (next_) next_->commit();
    data_.apply(records);
  }

  std::mutex mutex_;
  std::condition_variable written_;
  const std::string next_dir_;
  Journal journal_;
  std::optional<Journal> next_;  // continues journal_, only with a fault
  uint64_t appended_bytes_ = 0;
  Data data_;
};

struct View {
  explicit View(State& state) : data(state.copy()) {}
  sdk::Applied applied() const { return data.applied; }
  kvs_status get(uint32_t table, std::string_view key, sdk::ValueSink out) const {
    const auto it = data.tables[table].find(key);
    return it == data.tables[table].end() ? KVS_E_NOT_FOUND : out(it->second);
  }

  const Data data;
};

class Iter {
 public:
  Iter(View& view, const sdk::Range& range) : reverse_(range.reverse) {
    const Table& table = view.data.tables[range.table];
    begin_ = table.lower_bound(range.lower);
    end_ = range.upper ? table.lower_bound(*range.upper) : table.end();
  }

  void fill(sdk::PairSink& out) {
    for (; begin_ != end_; reverse_ ? --end_ : ++begin_) {
      const auto& [key, value] = reverse_ ? *std::prev(end_) : *begin_;
      if (!out.add(key, value)) return;
    }
  }

 private:
  const bool reverse_;
  Table::const_iterator begin_, end_;
};

class Restore {
 public:
  explicit Restore(State& state) : state_(state) {}
  void put(uint32_t table, std::span<const kvs_pair> pairs) {
    for (const kvs_pair& p : pairs) records_ += change_record({KVS_KV_PUT, table, p.key, p.value});
  }
  void commit(const sdk::Applied& applied) {
    state_.replace(records_ + mark_record(applied.at, applied.meta));
  }

 private:
  State& state_;
  std::string records_;
};

constexpr kvs_log_api kLog = sdk::log_table<Log>();
constexpr kvs_state_api kState = sdk::state_table<State, View, Iter, Restore>();
constexpr kvs_plugin_manifest kManifest =
    sdk::manifest<kLog, kState>({.id = "test.journal",
                                 .version = "0.1.0",
                                 .summary = "Log and state in journal files",
                                 .config_schema = kSchema});

}  // namespace
}  // namespace kvstore::sabotage

KVS_PLUGIN_ENTRY(kvstore::sabotage::kManifest)
