// The log plugin KVS_WRAPPED, with the secret option "password" and the ordinary option "user".
#include <kvstore/abi/log.h>

#include "conformance/sabotaged/wrapper.hpp"

namespace {

void ignore_options(kvs_log_api& table) {
  table.open = [](const kvs_host* host, const kvs_storage_options* options, kvs_log** out,
                  kvs_error* err) noexcept {
    kvs_storage_options without = *options;
    without.config_json = {};
    return kvstore::sabotage::good<kvs_log_api>(KVS_LOG_ID).open(host, &without, out, err);
  };
}

}  // namespace

extern "C" KVS_EXPORT const kvs_plugin_manifest* kvs_plugin_entry(void) noexcept {
  static kvs_plugin_manifest manifest = kvstore::sabotage::wrapped();
  manifest.config_schema = R"({"type": "object", "properties": {"user": {"type": "string"},
    "password": {"type": "string", "maxLength": 64, "writeOnly": true}}})";
  manifest.get_interface = [](const char* id) noexcept {
    return kvstore::sabotage::changed_interface<kvs_log_api>(id, KVS_LOG_ID, ignore_options);
  };
  return &manifest;
}
