// kvstore.log/1; see <kvstore/sdk/log_table.hpp>.
//
// The key of an entry is its index.  No entry has index 0, so that key holds the sdk::LogState.
#pragma once

#include <span>
#include <string>

#include <kvstore/sdk/log_table.hpp>

#include "database.hpp"
#include "options.hpp"

namespace lmdb {

class Log {
 public:
  explicit Log(const sdk::StorageOptions& options)
      : db_(options.dir, options.create, map_bytes(options)) {
    if (options.create) db_.write([](Transaction& txn) { store_state(txn, {}); });
    state();  // fails if the database is not a log
  }

  void write(const kvs_log_write& w) {
    if ((w.flags & ~uint32_t{KVS_LOG_SYNC}) == 0 && w.entry_count == 0) return;  // already durable
    const kvs_log_id last = sdk::last_after(w, *this);
    db_.write([&](Transaction& txn) {
      sdk::LogState s = load_state(txn);
      if ((w.flags & KVS_LOG_SET_HARD_STATE) != 0) s.hard = w.hard;
      if ((w.flags & KVS_LOG_TRUNCATE) != 0) erase(txn, w.truncate_from, s.last.index);
      for (const kvs_entry& e : std::span(w.entries, w.entry_count)) {
        std::string value(bytes_of(Header{e.id.term, e.kind, e.crc32c}));
        txn.put(big_endian(e.id.index), value.append(sdk::view(e.data)));
      }
      store_state(txn, {s.hard, s.base, last});
    });
  }

  void compact(const kvs_log_id& upto) {
    db_.write([&](Transaction& txn) {
      const sdk::LogState s = load_state(txn);
      erase(txn, s.base.index + 1, upto.index);
      store_state(txn, {s.hard, upto, s.last});
    });
  }

  void reset(const kvs_log_id& base) {
    db_.write([&](Transaction& txn) {
      const sdk::LogState s = load_state(txn);
      erase(txn, s.base.index + 1, s.last.index);
      store_state(txn, {s.hard, base, base});
    });
  }

  sdk::LogState state() const { return load_state(db_.read()); }

  kvs_status read(uint64_t first, sdk::EntrySink& out) const {
    const Transaction txn = db_.read();
    const sdk::LogState s = load_state(txn);
    if (first <= s.base.index) return KVS_E_COMPACTED;
    if (first > s.last.index) return KVS_E_END;
    for (uint64_t index = first; out.add(load_entry(txn, index)) && index < s.last.index;) ++index;
    return KVS_OK;
  }

  kvs_status term(uint64_t index, uint64_t* term) const {
    const Transaction txn = db_.read();
    const sdk::LogState s = load_state(txn);
    if (index < s.base.index) return KVS_E_COMPACTED;
    if (index > s.last.index) return KVS_E_END;
    *term = index == s.base.index ? s.base.term : load_entry(txn, index).id.term;
    return KVS_OK;
  }

 private:
  // Precedes the data of an entry.
  struct Header {
    uint64_t term;
    uint32_t kind;
    uint32_t crc32c;
  };

  static sdk::LogState load_state(const Transaction& txn) {
    return txn.decode<sdk::LogState>(txn.get(big_endian(0)));
  }
  static void store_state(Transaction& txn, const sdk::LogState& s) {
    txn.put(big_endian(0), bytes_of(s));
  }
  static kvs_entry load_entry(const Transaction& txn, uint64_t index) {
    const std::string_view value = txn.get(big_endian(index));
    const auto header = txn.decode<Header>(value);
    return {
        {header.term, index}, header.kind, header.crc32c, sdk::slice(value.substr(sizeof header))};
  }
  static void erase(Transaction& txn, uint64_t first, uint64_t last) {
    for (uint64_t index = last; index >= first && index > 0; --index) txn.erase(big_endian(index));
  }

  Database db_;
};

}  // namespace lmdb
