#include "plugin/log_store.hpp"

#include <utility>

#include "base/assert.hpp"
#include "plugin/call.hpp"
#include "plugin/open.hpp"
#include "plugin/slice.hpp"
#include "plugin/status.hpp"

namespace kvstore::plugin {
namespace {

struct EntryCall {
  LogStore::EntrySink sink;
  Status status;  // the sink's error, if it stopped the read
};

kvs_status deliver_entry(void* ctx, const kvs_entry* entry) noexcept {
  EntryCall& call = *static_cast<EntryCall*>(ctx);
  if (call.status.ok()) call.status = call.sink(*entry);
  return to_abi(call.status.code());
}

}  // namespace

struct LogStore::Handle {
  Handle(const kvs_log_api* t, const kvs_host* host, const std::string& plugin)
      : table(t), contract(host, plugin, "log"), calls(host, plugin, "log") {}

  const kvs_log_api* table;
  kvs_log* log = nullptr;
  const Contract contract;
  const PluginCalls calls;
  const CallLatency open_latency{calls, "open"};
  const CallLatency write_latency{calls, "write"};
  const CallLatency compact_latency{calls, "compact"};
  const CallLatency reset_latency{calls, "reset"};
  const CallLatency state_latency{calls, "state"};
  const CallLatency read_latency{calls, "read"};
  const CallLatency term_latency{calls, "term"};
  const CallLatency stats_latency{calls, "stats"};
  Exclusive writer;
};

Result<LogStore> LogStore::open(const kvs_log_api* table, const kvs_host* host,
                                const StorageOptions& options, const InstanceOptions& instance) {
  KVS_ASSERT(table != nullptr && host != nullptr);
  auto handle = std::make_unique<Handle>(table, host, instance.plugin);
  Status status = handle->open_latency.call([&](kvs_error* err) {
    return open_storage(&handle->table, host, options, instance.checked, handle->contract,
                        &handle->log, err);
  });
  if (!status.ok()) return status;
  LogStore store;
  store.handle_.reset(handle.release());
  return store;
}

void LogStore::Close::operator()(Handle* handle) const {
  KVS_ASSERT(!handle->writer.busy());
  handle->table->close(handle->log);
  delete handle;
}

Status LogStore::write(uint32_t flags, const kvs_hard_state& hard, uint64_t truncate_from,
                       std::span<const kvs_entry> entries) {
  KVS_ASSERT(is_open());
  Exclusive::Scope exclusive(handle_->writer);
  kvs_log_write write{};
  write.struct_size = sizeof write;
  write.flags = flags;
  write.hard = hard;
  write.truncate_from = truncate_from;
  write.entries = entries.data();
  write.entry_count = entries.size();
  return handle_->write_latency.call(handle_->table->write, handle_->log, &write);
}

Status LogStore::compact(kvs_log_id upto) {
  KVS_ASSERT(is_open());
  Exclusive::Scope exclusive(handle_->writer);
  return handle_->compact_latency.call(handle_->table->compact, handle_->log, &upto);
}

Status LogStore::reset(kvs_log_id base) {
  KVS_ASSERT(is_open());
  Exclusive::Scope exclusive(handle_->writer);
  return handle_->reset_latency.call(handle_->table->reset, handle_->log, &base);
}

Result<kvs_log_state> LogStore::state() const {
  KVS_ASSERT(is_open());
  kvs_log_state state{};
  state.struct_size = sizeof state;
  CallError error;
  kvs_status status =
      handle_->state_latency.measure(handle_->table->state, handle_->log, &state, error.raw());
  if (status != KVS_OK) return error.status(status, "log.state");
  // Recovery truncates the log based on this state, so validate it even without the proxy.
  if (std::string violation = log_state_violation(state); !violation.empty()) {
    return error.status(handle_->contract.plugin_bug(error.raw(), "state", violation), "log.state");
  }
  return state;
}

Status LogStore::read(uint64_t first, uint64_t max_count, uint64_t max_bytes,
                      EntrySink sink) const {
  KVS_ASSERT(is_open());
  EntryCall call{sink, {}};
  Status status = handle_->read_latency.call(handle_->table->read, handle_->log, first, max_count,
                                             max_bytes, deliver_entry, &call);
  return call.status.ok() ? status : call.status;
}

Result<uint64_t> LogStore::term(uint64_t index) const {
  KVS_ASSERT(is_open());
  uint64_t term = 0;
  Status status = handle_->term_latency.call(handle_->table->term, handle_->log, index, &term);
  if (!status.ok()) return status;
  return term;
}

Status LogStore::scrub() const {
  KVS_ASSERT(is_open());
  return scrub_with(handle_->table->get_extension(handle_->log, KVS_SCRUB_ID), "log.scrub");
}

Status LogStore::check_files() const {
  KVS_ASSERT(is_open());
  return check_files_with(handle_->table->get_extension(handle_->log, KVS_SCRUB_ID), "log");
}

uint64_t LogStore::disk_bytes_needed() const {
  KVS_ASSERT(is_open());
  return needed_bytes_of(handle_->table->get_extension(handle_->log, KVS_DISK_SPACE_ID));
}

bool LogStore::shares_syncs() const {
  KVS_ASSERT(is_open());
  return handle_->table->get_extension(handle_->log, KVS_LOG_SHARED_ID) != nullptr;
}

Result<std::string> LogStore::stats() const {
  KVS_ASSERT(is_open());
  return handle_->stats_latency.text(handle_->table->stats, handle_->log);
}

}  // namespace kvstore::plugin
