// A log with one of the faults that README.md lists.  ../runner uses a few more.
#include <cstring>
#include <string>
#include <thread>
#include <utility>

#include <kvstore/abi/log.h>
#include <kvstore/sdk/slice.hpp>

#include <fcntl.h>
#include <unistd.h>

#include "wrapper.hpp"

namespace kvstore::sabotage {
namespace {

const kvs_log_api& inner() {
  return good<kvs_log_api>(KVS_LOG_ID);
}

// What the faults remember.  It is the same for all instances.
struct {
  int open_count = 0;
  uint64_t synced_index = 0;
  kvs_hard_state hard{};
  bool failed = false;
} shared;

uint64_t last_index(kvs_log* l) {
  kvs_log_state state{};
  state.struct_size = sizeof state;
  inner().state(l, &state, nullptr);
  return state.last.index;
}

void remove_from(kvs_log* l, uint64_t index) {
  const kvs_log_write w{sizeof w, KVS_LOG_TRUNCATE, {}, index, nullptr, 0};
  inner().write(l, &w, nullptr);
}

uint32_t crc32c(std::string_view data) {
  uint32_t crc = ~0u;
  for (const char c : data) {
    crc ^= static_cast<unsigned char>(c);
    for (int bit = 0; bit < 8; ++bit) crc = (crc >> 1) ^ ((crc & 1) != 0 ? 0x82F63B78u : 0);
  }
  return ~crc;
}

void hang() {
  for (;;) ::pause();
}

// The faults that are side effects of open().
void misbehave(const kvs_host* host, const kvs_storage_options& options, kvs_error* err) {
  const std::string dir(sdk::view(options.data_dir));
  if (is("leaves-a-thread")) std::thread(hang).detach();
  if (is("leaks-a-descriptor")) ::open("/dev/zero", O_RDONLY);
  if (is("prints-to-stdout")) std::puts("opened");
  if (is("exits")) std::_Exit(0);
  if (is("calls-fatal")) host->fatal(host, KVS_E_INTERNAL, "for no reason");
  if (is("blames-the-host")) host->log(host, KVS_LEVEL_HOST_BUG, nullptr, 0, "wrongly", 7);
  if (is("removes-the-marker")) ::unlink((dir + "/" KVS_STORAGE_MARKER).c_str());
  if (is("writes-beside-its-directory")) ::close(::creat((dir + ".lock").c_str(), 0600));
  if (is("writes-an-error-on-success") && err != nullptr) std::strcpy(err->message, "no error");
}

kvs_status open_log(const kvs_host* host, const kvs_storage_options* given, kvs_log** out,
                    kvs_error* err) noexcept {
  kvs_storage_options options = *given;
  if (is("reads-past-its-options")) shared.open_count = *reinterpret_cast<const char*>(given + 1);
  if (is("refuses-larger-options") && given->struct_size != sizeof options) return KVS_E_INVALID;
  if (is("requires-options") && sdk::view(options.config_json) == "{}") return KVS_E_INVALID;
  if (is("allows-16-instances") && ++shared.open_count > 16) return KVS_E_BUSY;
  options.struct_size = sizeof options;
  if (is("creates-lost-files-again")) options.flags |= KVS_STORAGE_CREATE;
  if (is("expects-a-terminated-path")) {
    options.data_dir.len = std::strlen(reinterpret_cast<const char*>(options.data_dir.data));
  }
  const kvs_status status = inner().open(host, &options, out, err);
  if (status == KVS_OK) misbehave(host, options, err);
  if (status == KVS_OK && is("close-drops-unsynced-entries"))
    shared.synced_index = last_index(*out);
  if (status != KVS_OK && err != nullptr && is("does-not-terminate-messages")) {
    std::memset(err->message, 'x', sizeof err->message);
  }
  return status;
}

void close_log(kvs_log* l) noexcept {
  if (is("close-loses-the-last-entry")) remove_from(l, last_index(l));
  if (is("close-drops-unsynced-entries")) remove_from(l, shared.synced_index + 1);
  inner().close(l);
}

kvs_status write_log(kvs_log* l, const kvs_log_write* given, kvs_error* err) noexcept {
  kvs_log_write w = *given;
  w.struct_size = sizeof w;
  if (is("crashes")) std::abort();
  if (is("hangs")) hang();
  if (is("forks-and-hangs") && ::fork() >= 0) hang();
  if (is("gives-no-messages")) err = nullptr;
  if (is("truncates-one-too-late")) ++w.truncate_from;
  if (is("ignores-high-flags")) w.flags &= 0xFFFF;
  if (is("shares-the-hard-state") && (w.flags & KVS_LOG_SET_HARD_STATE) != 0) shared.hard = w.hard;
  for (uint64_t i = 0; is("verifies-crc") && i < w.entry_count; ++i) {
    if (crc32c(sdk::view(w.entries[i].data)) != w.entries[i].crc32c) return KVS_E_CORRUPT;
  }
  const kvs_status status = inner().write(l, &w, err);
  if (is("close-drops-unsynced-entries") && (w.flags & KVS_LOG_SYNC) != 0) {
    shared.synced_index = last_index(l);
  }
  if (is("is-not-poisoned") && status != KVS_OK && std::exchange(shared.failed, true))
    return KVS_OK;
  return status;
}

kvs_status reset_log(kvs_log* l, const kvs_log_id* base, kvs_error* err) noexcept {
  const kvs_log_write no_vote{sizeof no_vote, KVS_LOG_SET_HARD_STATE, {}, 0, nullptr, 0};
  if (is("reset-forgets-the-vote")) inner().write(l, &no_vote, nullptr);
  return inner().reset(l, base, err);
}

kvs_status log_state(kvs_log* l, kvs_log_state* out, kvs_error* err) noexcept {
  const kvs_status status = inner().state(l, out, err);
  if (is("shares-the-hard-state")) out->hard = shared.hard;
  if (is("writes-past-struct-size")) reinterpret_cast<char*>(out)[out->struct_size] = 0;
  return status;
}

kvs_status read_log(kvs_log* l, uint64_t first, uint64_t max_count, uint64_t max_bytes,
                    kvs_entry_sink sink, void* ctx, kvs_error* err) noexcept {
  if (is("ignores-max-bytes")) max_bytes = UINT64_MAX;
  return inner().read(l, first, max_count, max_bytes, sink, ctx, err);
}

const void* log_extension(kvs_log* l, const char* id) noexcept {
  static const kvs_scrub endless{sizeof(kvs_scrub), 0, nullptr,
                                 [](void*, kvs_error*) noexcept -> kvs_status { return KVS_OK; },
                                 nullptr};
  if (is("scrub-never-ends") && std::string_view(id) == KVS_SCRUB_ID) return &endless;
  return inner().get_extension(l, id);
}

void change_log(kvs_log_api& table) {
  table.open = open_log;
  table.close = close_log;
  table.write = write_log;
  table.reset = reset_log;
  table.state = log_state;
  table.read = read_log;
  table.get_extension = log_extension;
}

kvs_plugin_manifest make_manifest() {
  kvs_plugin_manifest m = wrapped();
  m.load = [](const kvs_host* host, kvs_error* err) noexcept -> kvs_status {
    if (is("crashes-in-load")) std::abort();
    if (is("load-starts-a-thread-for-ever")) std::thread(hang).detach();
    return wrapped().load(host, err);
  };
  m.get_interface = [](const char* id) noexcept {
    if (is("matches-interface-prefixes") && std::string_view(id).starts_with(KVS_LOG_ID)) {
      id = KVS_LOG_ID;
    }
    return changed_interface<kvs_log_api>(id, KVS_LOG_ID, change_log);
  };
  return m;
}

}  // namespace
}  // namespace kvstore::sabotage

extern "C" KVS_EXPORT const kvs_plugin_manifest* kvs_plugin_entry(void) noexcept {
  static const kvs_plugin_manifest manifest = kvstore::sabotage::make_manifest();
  return &manifest;
}
