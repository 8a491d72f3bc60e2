// An in-memory kv::Store for the state machine and node tests.
//
// Views share the data; a write copies it first while there are any, so that they are point-in-time
// like those of an engine.  Any thread may open views and ask for contents; one thread writes.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/assert.hpp"
#include "kv/store.hpp"
#include "kv/types.hpp"

namespace kvstore::test {

struct MemoryData {
  using Table = std::map<std::string, std::string, std::less<>>;
  std::map<uint32_t, Table> tables;
  kv::AppliedMark applied;

  void write(std::span<const kv::WriteOp> ops, const kv::AppliedMark& mark) {
    for (size_t i = 0; i < ops.size(); i++) {
      if (i + 1 == ops.size() || ops[i + 1].kind != kv::WriteOp::Kind::kAppendStored) {
        write(ops[i]);
        continue;
      }
      kv::WriteOp whole = ops[i++];
      whole.value += tables.at(ops[i].table).at(ops[i].key);
      write(whole);
    }
    applied.term = mark.term;
    applied.index = mark.index;
    if (!mark.meta.empty()) applied.meta = mark.meta;
  }

  void write(const kv::WriteOp& op) {
    MemoryData::Table& pairs = tables[op.table];
    switch (op.kind) {
      case kv::WriteOp::Kind::kPut:
        pairs.insert_or_assign(op.key, op.value);
        break;
      case kv::WriteOp::Kind::kDelete:
        pairs.erase(op.key);
        break;
      case kv::WriteOp::Kind::kDeleteRange:
        if (!op.value.empty() && op.key >= op.value) break;
        pairs.erase(pairs.lower_bound(op.key),
                    op.value.empty() ? pairs.end() : pairs.lower_bound(op.value));
        break;
      case kv::WriteOp::Kind::kAppendStored:
        KVS_ASSERT(false && "kAppendStored must follow a put");
    }
  }

  // Returns the non-empty tables.
  std::map<uint32_t, Table> contents() const {
    auto copy = tables;
    std::erase_if(copy, [](const auto& entry) { return entry.second.empty(); });
    return copy;
  }
};

class MemoryCursor final : public kv::Cursor {
 public:
  MemoryCursor(const MemoryData::Table* pairs, const kv::ScanOptions& options,
               const bool* is_in_get)
      : options_(options), is_in_get_(*is_in_get) {
    const bool none = !options.upper.empty() && options.lower >= options.upper;
    begin_ = none ? pairs->end() : pairs->lower_bound(options.lower);
    end_ = none || options.upper.empty() ? pairs->end() : pairs->lower_bound(options.upper);
    next_ = options.reverse ? end_ : begin_;
    pairs_ = pairs;
  }

  Result<bool> next() override {
    KVS_ASSERT(!is_in_get_);
    if (next_ == (options_.reverse ? begin_ : end_)) return false;
    at_ = options_.reverse ? --next_ : next_++;
    return true;
  }
  Bytes key() const override { return at_->first; }
  Bytes value() const override { return options_.keys_only ? Bytes() : Bytes(at_->second); }
  Status seek(Bytes key) override {
    next_ = options_.reverse ? pairs_->upper_bound(key) : pairs_->lower_bound(key);
    if (key < options_.lower) next_ = begin_;
    if (begin_ == end_ || (!options_.upper.empty() && key >= options_.upper)) next_ = end_;
    return Status();
  }

 private:
  using Iterator = MemoryData::Table::const_iterator;
  kv::ScanOptions options_;
  const bool& is_in_get_;  // of its view
  const MemoryData::Table* pairs_;
  Iterator begin_, end_, next_, at_;
};

// `bytes_max` is MemoryStore::head_bytes.
inline kv::Head head_of(Bytes value, size_t bytes_max) {
  const Bytes head = value.substr(0, bytes_max);
  return {head, value.size() - head.size()};
}

class MemoryView final : public kv::View {
 public:
  explicit MemoryView(std::shared_ptr<const MemoryData> data, size_t head_bytes = SIZE_MAX,
                      const kv::VersionHints* hints = nullptr)
      : data_(std::move(data)), head_bytes_(head_bytes), hints_(hints) {}

  const kv::VersionHints* hints() const override { return hints_; }
  Result<kv::AppliedMark> applied() override { return data_->applied; }

  Status get(uint32_t table, Bytes key, const kv::GetSink& sink) override {
    const MemoryData::Table& pairs = table_of(table);
    auto it = pairs.find(key);
    if (it == pairs.end()) return Status(Code::kNotFound);
    is_in_get_ = true;
    sink(it->second);
    is_in_get_ = false;
    return Status();
  }

  Status scan(const kv::ScanOptions& options, const kv::ScanSink& sink) override {
    const MemoryData::Table& pairs = table_of(options.table);
    if (!options.upper.empty() && options.lower >= options.upper) return Status();
    auto begin = pairs.lower_bound(options.lower);
    auto end = options.upper.empty() ? pairs.end() : pairs.lower_bound(options.upper);
    auto take = [&](const auto& pair) {
      return sink(pair.first, options.keys_only ? Bytes() : Bytes(pair.second));
    };
    if (options.reverse) {
      while (begin != end && take(*--end)) {
      }
    } else {
      while (begin != end && take(*begin)) ++begin;
    }
    return Status();
  }

  Status scan_heads(const kv::ScanOptions& options, const kv::HeadScanSink& sink) override {
    return scan(options,
                [&](Bytes key, Bytes value) { return sink(key, head_of(value, head_bytes_)); });
  }

  Result<std::unique_ptr<kv::Cursor>> cursor(const kv::ScanOptions& options) override {
    return std::unique_ptr<kv::Cursor>(
        std::make_unique<MemoryCursor>(&table_of(options.table), options, &is_in_get_));
  }

 private:
  const MemoryData::Table& table_of(uint32_t table) const {
    KVS_ASSERT(!is_in_get_);
    static const MemoryData::Table kNone;
    auto it = data_->tables.find(table);
    return it == data_->tables.end() ? kNone : it->second;
  }

  std::shared_ptr<const MemoryData> data_;
  size_t head_bytes_;
  const kv::VersionHints* hints_;
  bool is_in_get_ = false;  // a plugin's view cannot be used from the sink of its get()
};

class MemoryStore final : public kv::Store {
 public:
  Status get_many(uint32_t table, std::span<const Bytes> keys,
                  const kv::GetManySink& sink) override {
    get_many_calls++;
    auto pairs = data_->tables.find(table);
    for (size_t i = 0; i < keys.size(); i++) {
      bool found = false;
      if (pairs != data_->tables.end()) {
        auto it = pairs->second.find(keys[i]);
        found = it != pairs->second.end();
        if (found) sink(i, true, it->second);
      }
      if (!found) sink(i, false, Bytes());
    }
    return Status();
  }

  bool shares_values() const override { return head_bytes != SIZE_MAX; }
  Status get_heads(uint32_t table, std::span<const Bytes> keys,
                   const kv::GetHeadsSink& sink) override {
    return get_many(table, keys, [&](size_t i, bool found, Bytes value) {
      sink(i, found, head_of(value, head_bytes));
    });
  }

  Status write(std::span<const kv::WriteOp> ops, const kv::AppliedMark& applied) override {
    std::lock_guard lock(mutex_);
    if (!next_write_.ok()) return std::exchange(next_write_, Status());
    if (applied.index < data_->applied.index) return Status(Code::kInternal, "mark goes back");
    if (holders_->load(std::memory_order_acquire) > 0) set(std::make_shared<MemoryData>(*data_));
    data_->write(ops, applied);
    write_marks.push_back(applied.index);
    write_ops.push_back(ops.size());
    if (on_write) on_write(ops, applied);
    return Status();
  }

  Status replace_all(const kv::PairSource& pairs, const kv::AppliedMark& applied) override {
    MemoryData staged{{}, applied};
    const Status status = pairs([&staged](uint32_t table, Bytes key, Bytes value) {
      const bool is_new = staged.tables[table].emplace(key, value).second;
      KVS_ASSERT(is_new);
      return Status();
    });
    if (!status.ok()) return status;
    replace(std::move(staged));
    if (on_replace_all) on_replace_all();
    return Status();
  }

  Result<std::unique_ptr<kv::View>> open_view() override {
    return std::unique_ptr<kv::View>(
        std::make_unique<MemoryView>(share(), head_bytes, version_hints));
  }
  kv::VersionHints* hints() override { return version_hints; }

  // The next write fails with this and has no effect.
  void fail_next_write(Status status) {
    std::lock_guard lock(mutex_);
    next_write_ = std::move(status);
  }
  // Replaces all data, as a snapshot install does.
  void replace(MemoryData data) {
    std::lock_guard lock(mutex_);
    set(std::make_shared<MemoryData>(std::move(data)));
  }
  // Returns a snapshot that later writes do not affect.
  std::shared_ptr<const MemoryData> share() {
    std::lock_guard lock(mutex_);
    ++*holders_;
    return {data_.get(), [data = data_, holders = holders_](const MemoryData*) {
              holders->fetch_sub(1, std::memory_order_release);
            }};
  }
  MemoryData data() const {
    std::lock_guard lock(mutex_);
    return *data_;
  }

  // If lowered, the store shares values, and delivers heads of this size.
  size_t head_bytes = SIZE_MAX;
  kv::VersionHints* version_hints = nullptr;

  // For assertions by the writing thread: the mark and the number of operations of each write.
  std::vector<uint64_t> write_marks;
  std::vector<size_t> write_ops;
  uint64_t get_many_calls = 0;
  // Called for each write that took effect.
  std::function<void(std::span<const kv::WriteOp>, const kv::AppliedMark&)> on_write;
  std::function<void()> on_replace_all;

 private:
  void set(std::shared_ptr<MemoryData> data) {
    data_ = std::move(data);
    holders_ = std::make_shared<std::atomic<size_t>>(0);
  }

  mutable std::mutex mutex_;
  std::shared_ptr<MemoryData> data_ = std::make_shared<MemoryData>();
  // How many views and shares hold data_.
  std::shared_ptr<std::atomic<size_t>> holders_ = std::make_shared<std::atomic<size_t>>(0);
  Status next_write_;
};

}  // namespace kvstore::test
