// The encrypting proxy for kvstore.log/1.
#include <vector>

#include <fmt/core.h>

#include "base/codec.hpp"
#include "plugin/sealed.hpp"
#include "plugin/slice.hpp"
#include "plugin/status.hpp"

namespace kvstore::plugin {
namespace sealed_log {
namespace {

constexpr size_t kCrcBytes = kSealedEntryOverheadBytes - seal::kValueOverheadBytes;

struct Log {
  Log(const kvs_log_api* t, GroupKeys k) : table(t), keyring(k) {}

  const kvs_log_api* const table;
  const GroupKeys keyring;
  kvs_log* inner = nullptr;

  // [log-thread]
  seal::Sealer sealer;
  Scratch buffer;
  std::vector<kvs_entry> entries;
};

Log& self(kvs_log* log) {
  return *reinterpret_cast<Log*>(log);
}

// Binds an entry to its position and kind.
class Context {
 public:
  explicit Context(const kvs_entry& e) {
    bytes_[0] = 'L';
    seal::store_le(e.id.term, bytes_ + 1);
    seal::store_le(e.id.index, bytes_ + 9);
    seal::store_le(e.kind, bytes_ + 17);
  }
  Bytes bytes() const { return {bytes_, sizeof bytes_}; }

 private:
  char bytes_[1 + 8 + 8 + 4];
};

kvs_status open(const kvs_host* host, const kvs_storage_options* raw, kvs_log** out,
                kvs_error* err) noexcept {
  const auto& options = *reinterpret_cast<const SealedOptions<kvs_log_api>*>(raw);
  auto log = std::make_unique<Log>(options.plugin, GroupKeys(options.keyring, options.group));
  const kvs_status status = log->table->open(host, raw, &log->inner, err);
  if (status == KVS_OK && log->inner != nullptr) *out = reinterpret_cast<kvs_log*>(log.release());
  return status;
}

void close(kvs_log* handle) noexcept {
  const std::unique_ptr<Log> log(&self(handle));
  log->table->close(log->inner);
}

kvs_status write(kvs_log* handle, const kvs_log_write* w, kvs_error* err) noexcept {
  Log& log = self(handle);
  log.entries.assign(w->entries, w->entries + w->entry_count);
  size_t bytes = 0;
  for (const kvs_entry& e : log.entries) {
    if (e.data.len > KVS_LOG_ENTRY_BYTES_MAX - kSealedEntryOverheadBytes) {
      return fill_error(
          err, invalid(fmt::format("an entry of {} bytes is too large to encrypt", e.data.len)));
    }
    bytes += e.data.len + kSealedEntryOverheadBytes;
  }
  char* out = log.buffer.get(bytes);
  for (kvs_entry& e : log.entries) {
    char crc[kCrcBytes];
    seal::store_le(e.crc32c, crc);
    log.keyring.seal(&log.sealer, Context(e).bytes(), {}, {to_bytes(e.data), {crc, kCrcBytes}},
                     out);
    e.crc32c = 0;
    e.data = to_slice({out, e.data.len + kSealedEntryOverheadBytes});
    out += e.data.len;
  }
  kvs_log_write sealed = *w;
  sealed.entries = log.entries.data();
  const kvs_status status = log.table->write(log.inner, &sealed, err);
  log.buffer.trim();
  return status;
}

struct Read {
  GroupKeys keyring;
  kvs_entry_sink sink;
  void* ctx;
  Status damage{};
  Scratch buffer{};
};

kvs_status open_entry(void* ctx, const kvs_entry* stored) noexcept {
  Read& read = *static_cast<Read*>(ctx);
  char* plain = read.buffer.get(stored->data.len);
  if (stored->data.len < kSealedEntryOverheadBytes ||
      !read.keyring.open(Context(*stored).bytes(), {}, to_bytes(stored->data), plain)) {
    read.damage = corrupt(fmt::format(
        "encrypted log entry {} fails authentication: it was changed or moved", stored->id.index));
    return KVS_E_CORRUPT;
  }
  kvs_entry entry = *stored;
  entry.data = to_slice({plain, stored->data.len - kSealedEntryOverheadBytes});
  entry.crc32c = Decoder({plain + entry.data.len, kCrcBytes}).u32();
  return read.sink(read.ctx, &entry);
}

kvs_status read(kvs_log* handle, uint64_t first, uint64_t max_count, uint64_t max_bytes,
                kvs_entry_sink sink, void* ctx, kvs_error* err) noexcept {
  const Log& log = self(handle);
  Read call{log.keyring, sink, ctx};
  const kvs_status status =
      log.table->read(log.inner, first, max_count, max_bytes, open_entry, &call, err);
  return call.damage.ok() ? status : fill_error(err, call.damage);
}

// Calls the plugin's function with the same arguments.
template <auto kFunction, typename... Args>
kvs_status pass(kvs_log* handle, Args... args) noexcept {
  return (self(handle).table->*kFunction)(self(handle).inner, args...);
}

constexpr kvs_log_api kTable = {
    .struct_size = sizeof(kvs_log_api),
    .format = {},
    .open = open,
    .close = close,
    .get_extension = [](kvs_log* handle, const char* id) noexcept -> const void* {
      // Another extension could bypass the encryption.
      const std::string_view wanted(id);
      if (wanted != KVS_DISK_SPACE_ID && wanted != KVS_SCRUB_ID && wanted != KVS_LOG_SHARED_ID)
        return nullptr;
      return self(handle).table->get_extension(self(handle).inner, id);
    },
    .write = write,
    .compact = pass<&kvs_log_api::compact>,
    .reset = pass<&kvs_log_api::reset>,
    .state = pass<&kvs_log_api::state>,
    .read = read,
    .term = pass<&kvs_log_api::term>,
    .stats = pass<&kvs_log_api::stats>};

}  // namespace
}  // namespace sealed_log

const kvs_log_api* sealed_proxy(const kvs_log_api*) {
  return &sealed_log::kTable;
}

}  // namespace kvstore::plugin
