// Builds the table of kvstore.log/1 from a C++ class:
//
//   constexpr kvs_log_api kLog = kvstore::sdk::log_table<Log>();
//
//   class Log {
//    public:
//     explicit Log(const sdk::StorageOptions& options);  // opens; the destructor closes
//
//     // The writer: one call at a time.
//     void write(const kvs_log_write& w);    // the truncation and the entries fit the log
//     void compact(const kvs_log_id& upto);  // `upto` is an entry of the log
//     void reset(const kvs_log_id& base);
//
//     // Readers: any number of threads, concurrent with the writer.
//     sdk::LogState state();
//     kvs_status read(uint64_t first, sdk::EntrySink& out);  // OK, COMPACTED or END
//     kvs_status term(uint64_t index, uint64_t* term);       // OK, COMPACTED or END
//     std::string stats();                                   // optional; a JSON object
//     uint64_t disk_bytes_needed() noexcept;                 // optional; see kvs_disk_space
//     bool scrub_step();                                     // optional; see kvs_scrub; false: END
//     void check_files();                                    // optional; see kvs_scrub
//
//     static constexpr bool kSharesSyncs = true;             // optional; see kvs_log_shared
//   };
//
// log.h describes each function.  The table validates all arguments before it calls the class.
// Report a failure by throwing sdk::Error.  The table converts it to a status, and poisons the log
// if it is an environment error.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include <kvstore/abi/log.h>
#include <kvstore/sdk/storage.hpp>

namespace kvstore::sdk {

// See kvs_log_state.
struct LogState {
  kvs_hard_state hard;
  kvs_log_id base;
  kvs_log_id last;
};

// Receives the entries of one read and applies its limits.
class EntrySink {
 public:
  EntrySink(uint64_t max_count, uint64_t max_bytes, kvs_entry_sink sink, void* ctx)
      : max_count_(max_count), max_bytes_(max_bytes), sink_(sink), ctx_(ctx) {}

  // Delivers the next entry if the limits allow it.  Returns false when the read must end; read()
  // then returns OK.  The first entry is always delivered.
  bool add(const kvs_entry& entry) {
    if (status_ != KVS_OK || !fits(count_, bytes_, entry.data.len)) return false;
    status_ = sink_(ctx_, &entry);
    bytes_ += entry.data.len;
    return ++count_ < max_count_ && status_ == KVS_OK;
  }

  // Returns true if `count` entries with `bytes` of data may be followed by one with `next_bytes`.
  // For a plugin that plans a read before it loads the entries.
  bool fits(uint64_t count, uint64_t bytes, uint64_t next_bytes) const {
    if (count == 0) return true;
    return count < max_count_ && bytes < max_bytes_ && next_bytes <= max_bytes_ - bytes;
  }

  // The host's verdict on the last entry.
  kvs_status status() const { return status_; }

 private:
  const uint64_t max_count_, max_bytes_;
  const kvs_entry_sink sink_;
  void* const ctx_;
  uint64_t count_ = 0, bytes_ = 0;
  kvs_status status_ = KVS_OK;
};

namespace detail {

template <typename Log>
uint64_t term_of(Log& log, uint64_t index) {
  uint64_t term = 0;
  if (log.term(index, &term) == KVS_OK) return term;
  throw Error(KVS_E_CORRUPT, "entry " + std::to_string(index) + " is missing");
}

// The object behind a kvs_log.
template <typename Log>
struct LogHandle {
  LogHandle(const kvs_host* host, const kvs_storage_options* options)
      : log(storage_options(host, options, latch)) {}
  static LogHandle& of(kvs_log* l) { return *reinterpret_cast<LogHandle*>(l); }

  // Returns the last entry that the write's truncation leaves.
  kvs_log_id last_kept(const kvs_log_write& w) {
    const LogState s = log.state();
    if ((w.flags & KVS_LOG_TRUNCATE) == 0 || w.truncate_from == s.last.index + 1) return s.last;
    if (w.truncate_from <= s.base.index || w.truncate_from > s.last.index) {
      throw Error(KVS_E_INVALID, "truncate_from " + std::to_string(w.truncate_from) +
                                     " is not within " + std::to_string(s.base.index + 1) + ".." +
                                     std::to_string(s.last.index + 1));
    }
    return {term_of(log, w.truncate_from - 1), w.truncate_from - 1};
  }

  void write(const kvs_log_write& w) {
    check_flags(w.flags, KVS_LOG_SYNC | KVS_LOG_SET_HARD_STATE | KVS_LOG_TRUNCATE, "write");
    require(w.entries != nullptr || w.entry_count == 0, "entries is NULL but entry_count is not 0");
    kvs_log_id last = last_kept(w);
    for (uint64_t i = 0; i < w.entry_count; ++i) {
      const kvs_entry& e = w.entries[i];
      if (e.id.index != last.index + 1) {
        throw Error(KVS_E_INVALID, "entry index " + std::to_string(e.id.index) +
                                       " does not follow " + std::to_string(last.index));
      }
      if (e.id.term < last.term) {
        throw Error(KVS_E_INVALID, "term " + std::to_string(e.id.term) + " of entry " +
                                       std::to_string(e.id.index) + " is below the term " +
                                       std::to_string(last.term) + " before it");
      }
      check_slice(e.data);
      last = e.id;
    }
    call_void([&] { return log.write(w); });
  }

  void compact(const kvs_log_id& upto) {
    const LogState s = log.state();
    if (upto.index > s.last.index) {
      throw Error(KVS_E_INVALID, "cannot compact to " + std::to_string(upto.index) +
                                     ", the last entry is " + std::to_string(s.last.index));
    }
    if (upto.index <= s.base.index) return;
    if (term_of(log, upto.index) != upto.term) {
      throw Error(KVS_E_INVALID, "cannot compact: entry " + std::to_string(upto.index) +
                                     " does not have term " + std::to_string(upto.term));
    }
    call_void([&] { return log.compact(upto); });
  }

  void reset(const kvs_log_id& base) {
    call_void([&] { return log.reset(base); });
  }

  void state(kvs_log_state* out) {
    const LogState s = log.state();
    copy_result(out, kvs_log_state{0, 0, s.hard, s.base, s.last});
  }

  const void* extension(std::string_view id) const noexcept {
    static constexpr kvs_log_shared kShared{sizeof kShared, 0};
    constexpr bool kIsShared = requires {
      requires Log::kSharesSyncs;
    };
    if (const void* found = scrub.extension(id)) return found;
    return kIsShared && id == KVS_LOG_SHARED_ID ? &kShared : disk_space.extension(id);
  }

  FailureLatch latch;
  Log log;
  const DiskSpace disk_space{log};
  const Scrub scrub{log};
};

}  // namespace detail

// Returns the position at which `log` ends once `w` is applied.  Call it at the start of write().
template <typename Log>
kvs_log_id last_after(const kvs_log_write& w, Log& log) {
  if (w.entry_count > 0) return w.entries[w.entry_count - 1].id;
  if ((w.flags & KVS_LOG_TRUNCATE) == 0) return log.state().last;
  return {detail::term_of(log, w.truncate_from - 1), w.truncate_from - 1};
}

// `format` has the versions of the plugin's files; see kvs_storage_format.
template <typename Log>
constexpr kvs_log_api log_table(kvs_storage_format format = {}) {
  using Handle = detail::LogHandle<Log>;
  kvs_log_api t{};
  t.struct_size = sizeof t;
  t.format = format;
  t.open = [](const kvs_host* host, const kvs_storage_options* options, kvs_log** out,
              kvs_error* err) noexcept {
    return guard(err, [&] { *out = reinterpret_cast<kvs_log*>(new Handle(host, options)); });
  };
  t.close = [](kvs_log* l) noexcept { delete &Handle::of(l); };
  t.get_extension = [](kvs_log* l, const char* id) noexcept { return Handle::of(l).extension(id); };
  t.write = [](kvs_log* l, const kvs_log_write* w, kvs_error* err) noexcept {
    return Handle::of(l).latch.write(err, [&] { Handle::of(l).write(copy_options(w)); });
  };
  t.compact = [](kvs_log* l, const kvs_log_id* upto, kvs_error* err) noexcept {
    return Handle::of(l).latch.write(err, [&] { Handle::of(l).compact(*upto); });
  };
  t.reset = [](kvs_log* l, const kvs_log_id* base, kvs_error* err) noexcept {
    return Handle::of(l).latch.write(err, [&] { Handle::of(l).reset(*base); });
  };
  t.state = [](kvs_log* l, kvs_log_state* out, kvs_error* err) noexcept {
    return Handle::of(l).latch.read(err, [&] { Handle::of(l).state(out); });
  };
  t.read = [](kvs_log* l, uint64_t first, uint64_t max_count, uint64_t max_bytes,
              kvs_entry_sink sink, void* ctx, kvs_error* err) noexcept {
    return Handle::of(l).latch.read(err, [&] {
      require(max_count > 0, "max_count is 0");
      EntrySink out(max_count, max_bytes, sink, ctx);
      const kvs_status status = Handle::of(l).log.read(first, out);
      return out.status() != KVS_OK ? out.status() : status;
    });
  };
  t.term = [](kvs_log* l, uint64_t index, uint64_t* term, kvs_error* err) noexcept {
    return Handle::of(l).latch.read(err, [&] { return Handle::of(l).log.term(index, term); });
  };
  t.stats = [](kvs_log* l, kvs_slice_sink sink, void* ctx) noexcept {
    return detail::deliver_stats(Handle::of(l).log, sink, ctx);
  };
  return t;
}

}  // namespace kvstore::sdk
