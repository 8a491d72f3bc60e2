// Builds the manifest of a plugin from its tables, and exports it:
//
//   constexpr kvs_plugin_manifest kManifest = kvstore::sdk::manifest<kLog, kState>(
//       {.id = "example.storage-mine", .version = "1.0.0", .summary = "Log and state in Mine"});
//   KVS_PLUGIN_ENTRY(kManifest)
#pragma once

#include <string_view>

#include <kvstore/abi/api.h>
#include <kvstore/abi/log.h>
#include <kvstore/abi/plugin.h>
#include <kvstore/abi/state.h>
#include <kvstore/abi/transport.h>

#if defined(__clang__)
#define KVS_COMPILER "clang " __clang_version__
#else
#define KVS_COMPILER "gcc " __VERSION__
#endif

namespace kvstore::sdk {

// The parts of a manifest that differ between plugins; see kvs_plugin_manifest.
struct About {
  const char* id;
  const char* version;
  const char* summary;
  // The JSON Schema of the plugin's options.  The default allows none.
  const char* config_schema = R"({"type": "object", "additionalProperties": false})";
  const char* build = KVS_COMPILER;
  // For a library with process-wide state, such as a pool of threads.
  kvs_status (*load)(const kvs_host*, kvs_error*) noexcept =
      [](const kvs_host*, kvs_error*) noexcept -> kvs_status { return KVS_OK; };
  void (*unload)() noexcept = []() noexcept {};
};

namespace detail {

constexpr const char* interface_id(const kvs_log_api*) {
  return KVS_LOG_ID;
}
constexpr const char* interface_id(const kvs_state_api*) {
  return KVS_STATE_ID;
}
constexpr const char* interface_id(const kvs_transport_api*) {
  return KVS_TRANSPORT_ID;
}
constexpr const char* interface_id(const kvs_api_api*) {
  return KVS_API_ID;
}

constexpr uint32_t interface_minor(const kvs_log_api*) {
  return KVS_LOG_MINOR;
}
constexpr uint32_t interface_minor(const kvs_state_api*) {
  return KVS_STATE_MINOR;
}
constexpr uint32_t interface_minor(const kvs_transport_api*) {
  return KVS_TRANSPORT_MINOR;
}
constexpr uint32_t interface_minor(const kvs_api_api*) {
  return KVS_API_MINOR;
}

// The SDK works with every host of ABI 1.x, so min_minor is 0.
template <const auto&... kTables>
constexpr kvs_interface_ref kInterfaces[] = {
    {interface_id(&kTables), interface_minor(&kTables), 0}...};

}  // namespace detail

// Each of kTables is a constant kvs_log_api, kvs_state_api, kvs_transport_api or kvs_api_api.
template <const auto&... kTables>
constexpr kvs_plugin_manifest manifest(const About& about) {
  kvs_plugin_manifest m{};
  m.struct_size = sizeof m;
  m.magic = KVS_PLUGIN_MAGIC;
  m.abi_major = KVS_ABI_MAJOR;
  m.abi_minor = KVS_ABI_MINOR;
  m.pointer_bits = sizeof(void*) * 8;
  m.little_endian = __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__ ? 1 : 0;
  m.id = about.id;
  m.version = about.version;
  m.summary = about.summary;
  m.build = about.build;
  m.config_schema = about.config_schema;
  m.interfaces = detail::kInterfaces<kTables...>;
  m.interface_count = sizeof...(kTables);
  m.load = about.load;
  m.unload = about.unload;
  m.get_interface = [](const char* id) noexcept {
    const void* found = nullptr;
    ((found = std::string_view(id) == detail::interface_id(&kTables) ? &kTables : found), ...);
    return found;
  };
  return m;
}

}  // namespace kvstore::sdk

// Defines the plugin's only exported function.  Use it once, outside any namespace.
#define KVS_PLUGIN_ENTRY(manifest_object)                                            \
  extern "C" KVS_EXPORT const kvs_plugin_manifest* kvs_plugin_entry(void) noexcept { \
    return &(manifest_object);                                                       \
  }
