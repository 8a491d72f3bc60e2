// kvstore.state/1; see <kvstore/sdk/state_table.hpp>.
//
// A view is a read transaction.  A restore fills a new database and then makes it the current one;
// see <kvstore/sdk/generations.hpp>.
#pragma once

#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <thread>

#include <kvstore/sdk/generations.hpp>
#include <kvstore/sdk/state_table.hpp>

#include "database.hpp"
#include "options.hpp"
#include "trie.hpp"

namespace lmdb {

inline std::string mark_key() {
  return trie::record_key(trie::kReservedNode, "mark");
}
inline std::string meta_key() {
  return trie::record_key(trie::kReservedNode, "meta");
}
inline void store_applied(Transaction& txn, const sdk::Applied& applied) {
  txn.put(mark_key(), bytes_of(applied.at));
  txn.put(meta_key(), applied.meta);
}
inline kvs_log_id load_mark(const Transaction& txn) {
  return txn.decode<kvs_log_id>(txn.get(mark_key()));
}

// Views share the ownership of a generation, so a replaced one is removed with its last view.
struct Generation {
  Generation(sdk::GenerationDir directory, bool create, uint64_t map_bytes)
      : dir(std::move(directory)), db(dir.path(), create, map_bytes) {}
  sdk::GenerationDir dir;
  Database db;
};

class State {
 public:
  explicit State(const sdk::StorageOptions& options)
      : map_bytes_(map_bytes(options)), generations_(options.dir, "lmdb") {
    if (options.create) {
      replace(create_generation(), {});
      return;
    }
    const uint64_t number = generations_.current();
    if (number == 0) throw sdk::Error(KVS_E_NOT_FOUND, options.dir + "/CURRENT is missing");
    current_ = std::make_shared<Generation>(generations_.open(number), false, map_bytes_);
    mark_ = load_mark(current_->db.read());
    sdk::sync_dir(options.dir);  // a killed process may have replaced CURRENT without a sync
    generations_.remove_others(number);
  }

  void write(const sdk::Batch& batch) {
    current_->db.write([&](Transaction& txn) {
      for (const kvs_kv_op& op : batch.ops) apply(txn, op);
      txn.put(mark_key(), bytes_of(batch.at));
      if (!batch.meta.empty()) txn.put(meta_key(), batch.meta);
    });
    const std::lock_guard lock(mutex_);
    mark_ = batch.at;
    writer_ = std::this_thread::get_id();
  }

  // Every write is already durable.
  kvs_log_id sync() {
    const std::lock_guard lock(mutex_);
    return mark_;
  }

  kvs_status get_many(uint32_t table, std::span<const kvs_slice> keys, sdk::FoundSink out) const {
    const Transaction txn = current_->db.read();
    for (size_t i = 0; i < keys.size(); ++i) {
      const kvs_status status = out(i, trie::find(txn, table, sdk::view(keys[i])));
      if (status != KVS_OK) return status;
    }
    return KVS_OK;
  }

  // Returns the generation for a new view.
  std::shared_ptr<const Generation> share() {
    const std::lock_guard lock(mutex_);
    if (current_.use_count() > kViewsMax && std::this_thread::get_id() != writer_) {
      throw sdk::Error(KVS_E_BUSY, "all " + std::to_string(kViewsMax) + " views are in use");
    }
    return current_;
  }

  // The files are removed with the object, unless it is passed to replace().
  std::shared_ptr<Generation> create_generation() {
    return std::make_shared<Generation>(generations_.create(), true, map_bytes_);
  }

  void replace(std::shared_ptr<Generation> next, const sdk::Applied& applied) {
    next->db.write([&](Transaction& txn) { store_applied(txn, applied); });
    next->dir.keep();  // CURRENT may name it even if set_current() fails
    generations_.set_current(next->dir.number());
    if (current_) current_->dir.discard();
    const std::lock_guard lock(mutex_);
    current_.swap(next);
    mark_ = applied.at;
  }

 private:
  // The other read transactions are reserved for the writer's thread.
  static constexpr long kViewsMax = Database::kReadersMax - 24;

  static void apply(Transaction& txn, const kvs_kv_op& op) {
    const std::string_view key = sdk::view(op.key), value = sdk::view(op.value);
    if (op.kind == KVS_KV_PUT) {
      trie::put(txn, op.table, key, value);
    } else if (op.kind == KVS_KV_DELETE) {
      trie::erase(txn, op.table, key);
    } else {
      trie::erase_range(txn, op.table, key, value);
    }
  }

  const uint64_t map_bytes_;
  sdk::Generations generations_;

  // Guards the members below.  Only the writer changes them, so it may read them without the lock.
  std::mutex mutex_;
  std::shared_ptr<Generation> current_;
  kvs_log_id mark_{};
  std::thread::id writer_;
};

struct View {
  explicit View(State& state) : generation(state.share()), txn(generation->db.read()) {}

  sdk::Applied applied() const { return {load_mark(txn), std::string(txn.get(meta_key()))}; }

  kvs_status get(uint32_t table, std::string_view key, sdk::ValueSink out) const {
    const auto value = trie::find(txn, table, key);
    return value ? out(*value) : KVS_E_NOT_FOUND;
  }

  const std::shared_ptr<const Generation> generation;
  const Transaction txn;
};

class Iter {
 public:
  Iter(View& view, const sdk::Range& range)
      : range_(range), pairs_(view.txn, range.table, start(range), range.reverse) {}

  void fill(sdk::PairSink& out) {
    while (pairs_.valid() && range_.contains(pairs_.key()) &&
           out.add(pairs_.key(), pairs_.value())) {
      pairs_.advance();
    }
  }

 private:
  static std::optional<std::string_view> start(const sdk::Range& range) {
    if (range.reverse) return range.upper;
    return range.lower;
  }

  const sdk::Range& range_;
  trie::Iterator pairs_;
};

class Restore {
 public:
  explicit Restore(State& state) : state_(state), staged_(state.create_generation()) {}

  // Does not wait for a full disk: a failed restore frees its space, and the host repeats it.
  void put(uint32_t table, std::span<const kvs_pair> pairs) {
    staged_->db.try_write([&](Transaction& txn) {
      for (const kvs_pair& p : pairs) trie::put(txn, table, sdk::view(p.key), sdk::view(p.value));
    });
  }

  void commit(const sdk::Applied& applied) {
    commit_space_.release();
    state_.replace(std::move(staged_), applied);
  }

 private:
  State& state_;
  std::shared_ptr<Generation> staged_;
  sdk::CommitSpace commit_space_{staged_->dir};
};

}  // namespace lmdb
