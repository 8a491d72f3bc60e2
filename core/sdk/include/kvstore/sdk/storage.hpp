// Definitions shared by log_table.hpp and state_table.hpp.
#pragma once

#include <string>

#include <kvstore/abi/storage.h>
#include <kvstore/sdk/failure_latch.hpp>
#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/slice.hpp>

namespace kvstore::sdk {

// The argument for the constructor of a log or a state.  See kvs_storage_options.
struct StorageOptions {
  const kvs_host* host;
  std::string dir;        // exists and is exclusive to the instance
  bool create;            // the instance is new; otherwise its files must exist
  kvs_slice config_json;  // valid during the constructor; sdk::Options reads it
  // Outlives the instance.  The tables apply it to every call, so a plugin needs it only for writes
  // in its own threads and in its destructor.
  FailureLatch& latch;
  uint32_t cache_percent = 100;  // 1 to 100; for sdk::Options::share()
  bool salvages = false;         // see KVS_STORAGE_SALVAGE; a plugin may ignore it
};

namespace detail {

inline StorageOptions storage_options(const kvs_host* host, const kvs_storage_options* raw,
                                      FailureLatch& latch) {
  const kvs_storage_options o = copy_options(raw);
  const bool creates = (o.flags & KVS_STORAGE_CREATE) != 0;
  check_flags(o.flags, creates ? KVS_STORAGE_CREATE : KVS_STORAGE_SALVAGE, "open");
  require(o.data_dir.len > 0, "data_dir is empty");
  return {host,
          std::string(view(o.data_dir)),
          creates,
          o.config_json,
          latch,
          o.cache_percent != 0 && o.cache_percent < 100 ? o.cache_percent : 100,
          (o.flags & KVS_STORAGE_SALVAGE) != 0};
}

inline void check_slice(const kvs_slice& s) {
  require(s.data != nullptr || s.len == 0, "a slice has a length but no data");
}

template <typename Store>
kvs_status deliver_stats(Store& store, kvs_slice_sink sink, void* ctx) noexcept {
  return guard(nullptr, [&] {
    std::string json = "{}";
    if constexpr (requires { store.stats(); }) json = store.stats();
    const kvs_slice text = slice(json);
    return sink(ctx, &text);
  });
}

// The extension kvs_disk_space of a store.  It is offered if the store has disk_bytes_needed().
class DiskSpace {
 public:
  template <typename Store>
  explicit DiskSpace(Store& store) {
    if constexpr (requires { store.disk_bytes_needed(); }) {
      static_assert(noexcept(store.disk_bytes_needed()), "disk_bytes_needed() must be noexcept");
      table_.struct_size = sizeof table_;
      table_.ctx = &store;
      table_.needed_bytes = [](void* ctx) noexcept -> uint64_t {
        return static_cast<Store*>(ctx)->disk_bytes_needed();
      };
    }
  }
  const void* extension(std::string_view id) const noexcept {
    return id == KVS_DISK_SPACE_ID && table_.needed_bytes != nullptr ? &table_ : nullptr;
  }

 private:
  kvs_disk_space table_{};
};

// The extension kvs_scrub of a store.  It is offered if the store has scrub_step() or
// check_files().
class Scrub {
 public:
  template <typename Store>
  explicit Scrub(Store& store) {
    table_.struct_size = sizeof table_;
    table_.ctx = &store;
    if constexpr (requires { store.check_files(); }) {
      table_.step = [](void*, kvs_error*) noexcept -> kvs_status { return KVS_E_END; };
      table_.check_files = [](void* ctx, kvs_error* err) noexcept {
        return guard(err, [ctx]() -> kvs_status {
          static_cast<Store*>(ctx)->check_files();
          return KVS_OK;
        });
      };
    }
    if constexpr (requires { store.scrub_step(); }) {
      table_.step = [](void* ctx, kvs_error* err) noexcept {
        return guard(err, [ctx]() -> kvs_status {
          return static_cast<Store*>(ctx)->scrub_step() ? KVS_OK : KVS_E_END;
        });
      };
    }
  }
  const void* extension(std::string_view id) const noexcept {
    return id == KVS_SCRUB_ID && table_.step != nullptr ? &table_ : nullptr;
  }

 private:
  kvs_scrub table_{};
};

}  // namespace detail
}  // namespace kvstore::sdk
