// Opens plugin instances, directly or behind proxies (internal to the wrappers).
#pragma once

#include <kvstore/abi/api.h>
#include <kvstore/abi/log.h>
#include <kvstore/abi/state.h>
#include <kvstore/abi/transport.h>

#include "plugin/contract.hpp"
#include "plugin/options.hpp"
#include "plugin/sealed.hpp"
#include "plugin/slice.hpp"
#include "plugin/status.hpp"

namespace kvstore::plugin {

// Like (*table)->open(), but on success replaces *table with the table of a checking proxy and
// returns the proxy's handle. Defined in checked_*.cpp.
kvs_status open_checked(const kvs_log_api** table, const kvs_host* host,
                        const kvs_storage_options& options, const Contract& contract, kvs_log** out,
                        kvs_error* err);
kvs_status open_checked(const kvs_state_api** table, const kvs_host* host,
                        const kvs_storage_options& options, const Contract& contract,
                        kvs_state** out, kvs_error* err);
kvs_status open_checked(const kvs_transport_api** table, const kvs_host* host,
                        const kvs_transport_options& options, const Contract& contract,
                        kvs_transport** out, kvs_error* err);
kvs_status open_checked(const kvs_api_api** table, const kvs_host* host,
                        const kvs_api_options& options, const Contract& contract, kvs_api** out,
                        kvs_error* err);

// Opens an instance, which must then be called through *table. `host` and the plugin's table must
// outlive it.
template <typename Table, typename Options, typename Handle>
kvs_status open_instance(const Table** table, const kvs_host* host, const Options& options,
                         bool checked, const Contract& contract, Handle** out, kvs_error* err) {
  if (checked) return open_checked(table, host, options, contract, out, err);
  const kvs_status status = (*table)->open(host, &options, out, err);
  return contract.check_handle("open", status, *out, err);
}

// Like open_instance(), for a log or state. The encrypting proxy is below the checking proxy.
template <typename Table, typename Handle>
kvs_status open_storage(const Table** table, const kvs_host* host, const StorageOptions& options,
                        bool checked, const Contract& contract, Handle** out, kvs_error* err) {
  SealedOptions<Table> all{{}, *table, options.keyring, options.group};
  all.raw.struct_size = sizeof all.raw;
  all.raw.flags = options.create ? uint32_t{KVS_STORAGE_CREATE} : 0;
  if (options.salvages) all.raw.flags = KVS_STORAGE_SALVAGE;
  all.raw.data_dir = to_slice(options.data_dir);
  all.raw.config_json = to_slice(options.config_json);
  all.raw.cache_percent = options.cache_percent;
  if (options.keyring != nullptr) *table = sealed_proxy(*table);
  return open_instance(table, host, all.raw, checked, contract, out, err);
}

// Calls the extension kvs_disk_space. Returns 0 if there is none.
inline uint64_t needed_bytes_of(const void* extension) {
  const auto* space = static_cast<const kvs_disk_space*>(extension);
  return space != nullptr && KVS_HAS(space, needed_bytes) ? space->needed_bytes(space->ctx) : 0;
}

// Calls the extension kvs_scrub. END if there is none.
inline Status scrub_with(const void* extension, std::string_view doing) {
  const auto* scrub = static_cast<const kvs_scrub*>(extension);
  if (scrub == nullptr || !KVS_HAS(scrub, step)) return Status(Code::kEnd);
  CallError error;
  return error.status(scrub->step(scrub->ctx, error.raw()), doing);
}

// Calls kvs_scrub.check_files, if there is one.
inline Status check_files_with(const void* extension, std::string_view doing) {
  const auto* scrub = static_cast<const kvs_scrub*>(extension);
  if (scrub == nullptr || !KVS_HAS(scrub, check_files)) return Status();
  CallError error;
  return error.status(scrub->check_files(scrub->ctx, error.raw()), doing);
}

}  // namespace kvstore::plugin
