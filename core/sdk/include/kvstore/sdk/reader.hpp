// Reads from the store.  Engine::read() opens a reader.
#pragma once

#include <cstdint>
#include <exception>
#include <memory>
#include <string>
#include <string_view>

#include <kvstore/sdk/engine_error.hpp>
#include <kvstore/sdk/requests.hpp>

namespace kvstore::sdk {

struct HistoryPage {
  std::string cursor;            // of the next page; empty: this is the last
  uint64_t oldest_revision = 0;  // all changes from here on are retained
};

// A consistent view of the store, which the destructor closes.
//
// The methods may block on the disk, and throw EngineError: CANCELLED once the reader has been open
// for too long.  A sink borrows its item, and must not use the reader.  Its exception ends the read
// and is thrown to the caller.
//
// Concurrency: one thread at a time.
class Reader {
 public:
  Reader() = default;
  Reader(const kvs_engine* engine, kvs_reader* raw, uint64_t term)
      : engine_(engine), raw_(raw, engine->read_close), term_(term) {}

  explicit operator bool() const { return raw_ != nullptr; }
  // Returns the Raft term in which the read was confirmed, or 0 if that is unknown.
  uint64_t term() const { return term_; }
  // For a stale reader that was opened in place of a confirmed one.
  void set_term(uint64_t term) { term_ = term; }
  uint64_t revision() const {
    uint64_t revision = 0;
    call_engine(engine_->read_revision, raw_.get(), &revision);
    return revision;
  }

  // Calls sink(const kvs_item&) and returns true if the key exists.
  template <typename Sink>
  bool get(std::string_view key, Sink sink) const {
    auto take = [&sink](const kvs_item& item) { return sink(item), true; };
    Delivery<decltype(take)> delivery{take};
    const kvs_slice name = slice(key);
    delivery.template run<KVS_E_NOT_FOUND>(engine_->get, raw_.get(), &name, delivery.on_item,
                                           &delivery);
    return delivery.has_item;
  }

  // Calls sink(const kvs_item&) for the items of a range until it returns false: for at most
  // `limit` items (0: no limit), and approximately `bytes_max`.  `flags` is a set of
  // KVS_OP_KEYS_ONLY and KVS_OP_REVERSE.  Returns the cursor for KeyRange::continue_from(), or an
  // empty string at the end.  A scan examines a bounded number of keys, so it may deliver none.
  template <typename Sink>
  std::string scan(const kvs_range& range, uint32_t flags, uint64_t limit, uint64_t bytes_max,
                   Sink sink) const {
    Delivery<Sink> delivery{sink};
    delivery.template run<KVS_E_END>(engine_->scan, raw_.get(), &range, flags, limit, bytes_max,
                                     delivery.on_item, &delivery, delivery.on_cursor);
    if (delivery.is_stopped && (flags & KVS_OP_REVERSE) == 0) delivery.cursor.push_back('\0');
    return std::move(delivery.cursor);
  }
  // Like scan(), but shrinks `rest` to the keys that remain.  Returns false if there are none.
  template <typename Sink>
  bool scan(KeyRange* rest, bool keys_only, uint64_t limit, uint64_t bytes_max, Sink sink) const {
    const uint32_t flags = (keys_only ? uint32_t{KVS_OP_KEYS_ONLY} : 0) |
                           (rest->reverse ? uint32_t{KVS_OP_REVERSE} : 0);
    const std::string cursor = scan(rest->to_abi(), flags, limit, bytes_max, sink);
    if (!cursor.empty()) rest->continue_from(cursor);
    return !cursor.empty();
  }

  uint64_t count(const kvs_range& range) const {
    uint64_t count = 0;
    call_engine(engine_->count, raw_.get(), &range, &count);
    return count;
  }
  // Calls sink(const kvs_event&) for one page of changes, newest first.  Sets the struct_size of
  // the options.  Throws UNSUPPORTED on a host before ABI 1.5.
  template <typename Sink>
  HistoryPage history(kvs_history_options options, Sink sink) const {
    if (!KVS_HAS(engine_, history))
      throw EngineError(KVS_E_UNSUPPORTED, "the host is too old to read the history");
    options.struct_size = sizeof options;
    Delivery<Sink> delivery{sink};
    uint64_t oldest = 0;
    delivery.template run<KVS_E_END>(engine_->history, raw_.get(), &options, delivery.on_event,
                                     &delivery, delivery.on_cursor, &oldest);
    return {std::move(delivery.cursor), oldest};
  }
  // Throws unless the user may read the whole range.
  void check_readable(const kvs_range& range) const {
    scan(range, KVS_OP_KEYS_ONLY, 1, 1, [](const kvs_item&) { return true; });
  }
  // Appends bytes [offset, offset + bytes) of a value, or fewer if it ends earlier.
  void read_value(std::string_view key, uint64_t offset, uint64_t bytes, std::string* out) const {
    const kvs_slice name = slice(key);
    call_engine<KVS_E_END>(engine_->value_read, raw_.get(), &name, offset, bytes, append_to_string,
                           out);
  }
  // Returns the whole value of a key that exists.
  std::string value(std::string_view key) const {
    std::string value;
    read_value(key, 0, INT64_MAX, &value);
    return value;
  }

 private:
  // The context of the ABI's sinks.
  template <typename Sink>
  struct Delivery {
    template <kvs_status expected, typename... Arguments>
    void run(Arguments... arguments) {
      try {
        call_engine<expected>(arguments...);
      } catch (const EngineError&) {
        if (!failure) throw;
      }
      if (failure) std::rethrow_exception(failure);
    }
    static kvs_status on_item(void* context, const kvs_item* item) noexcept {
      auto& self = *static_cast<Delivery*>(context);
      try {
        self.has_item = true;
        self.is_stopped = !self.sink(*item);
        if (!self.is_stopped) return KVS_OK;
        self.cursor = view(item->key);
      } catch (...) {
        self.failure = std::current_exception();
      }
      return KVS_E_END;
    }
    static kvs_status on_event(void* context, const kvs_event* event) noexcept {
      auto& self = *static_cast<Delivery*>(context);
      try {
        self.sink(*event);
      } catch (...) {
        self.failure = std::current_exception();
      }
      return self.failure ? KVS_E_END : KVS_OK;
    }
    static kvs_status on_cursor(void* context, const kvs_slice* key) noexcept {
      auto& self = *static_cast<Delivery*>(context);
      return self.is_stopped ? KVS_OK : append_to_string(&self.cursor, key);
    }

    Sink& sink;
    bool has_item = false, is_stopped = false;
    std::string cursor{};
    std::exception_ptr failure{};
  };

  const kvs_engine* engine_ = nullptr;
  std::unique_ptr<kvs_reader, void (*)(kvs_reader*)> raw_{nullptr, nullptr};
  uint64_t term_ = 0;
};

}  // namespace kvstore::sdk
