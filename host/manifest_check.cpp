#include "host/manifest_check.hpp"

#include <algorithm>
#include <cstddef>
#include <cstring>
#include <span>
#include <string_view>

#include <kvstore/abi/api.h>
#include <kvstore/abi/log.h>
#include <kvstore/abi/state.h>
#include <kvstore/abi/transport.h>

namespace kvstore::host {
namespace {

std::string version_text(uint16_t major, uint16_t minor) {
  return std::to_string(major) + '.' + std::to_string(minor);
}

Status check_strings(const std::string& path, const kvs_plugin_manifest& m) {
  const std::pair<const char*, const char*> required[] = {
      {"id", m.id}, {"version", m.version}, {"summary", m.summary}, {"build", m.build}};
  for (const auto& [name, text] : required) {
    if (text == nullptr || *text == '\0') {
      return plugin_error(Code::kInvalid, path,
                          std::string("its manifest has no ") + name + "; fill it in and rebuild");
    }
  }
  // The id is written into a line of the marker in a storage directory.
  const std::string_view id = m.id;
  const auto bad =
      std::find_if(id.begin(), id.end(), [](unsigned char c) { return c <= ' ' || c == 0x7f; });
  if (bad != id.end()) {
    return plugin_error(Code::kInvalid, path,
                        "its manifest's id has white space or a control character after \"" +
                            std::string(id.begin(), bad) +
                            "\"; use an id such as \"example.storage-mine\" and rebuild");
  }
  return Status();
}

Status check_functions(const std::string& path, const kvs_plugin_manifest& m) {
  if (m.load == nullptr || m.unload == nullptr || m.get_interface == nullptr) {
    return plugin_error(
        Code::kInvalid, path,
        "its manifest lacks load, unload or get_interface; provide them and rebuild");
  }
  if (m.interface_count == 0 || m.interfaces == nullptr) {
    return plugin_error(Code::kInvalid, path,
                        "its manifest offers no interface; list them and rebuild");
  }
  for (uint32_t i = 0; i < m.interface_count; ++i) {
    if (m.interfaces[i].id == nullptr) {
      return plugin_error(Code::kInvalid, path,
                          "its manifest lists an interface without an id; fill it in");
    }
  }
  return Status();
}

std::string offered(const kvs_plugin_manifest& m) {
  std::string all;
  for (uint32_t i = 0; i < m.interface_count; ++i) {
    if (i > 0) all += ", ";
    all += m.interfaces[i].id;
  }
  return all;
}

// ---- tables

struct Slot {
  const char* name;
  size_t offset;
};

#define KVS_SLOT(table, fn)  \
  Slot {                     \
#fn, offsetof(table, fn) \
  }

constexpr Slot kLogSlots[] = {KVS_SLOT(kvs_log_api, open),          KVS_SLOT(kvs_log_api, close),
                              KVS_SLOT(kvs_log_api, get_extension), KVS_SLOT(kvs_log_api, write),
                              KVS_SLOT(kvs_log_api, compact),       KVS_SLOT(kvs_log_api, reset),
                              KVS_SLOT(kvs_log_api, state),         KVS_SLOT(kvs_log_api, read),
                              KVS_SLOT(kvs_log_api, term),          KVS_SLOT(kvs_log_api, stats)};
constexpr Slot kStateSlots[] = {
    KVS_SLOT(kvs_state_api, open),           KVS_SLOT(kvs_state_api, close),
    KVS_SLOT(kvs_state_api, get_extension),  KVS_SLOT(kvs_state_api, write),
    KVS_SLOT(kvs_state_api, sync),           KVS_SLOT(kvs_state_api, get_many),
    KVS_SLOT(kvs_state_api, view_open),      KVS_SLOT(kvs_state_api, view_close),
    KVS_SLOT(kvs_state_api, view_applied),   KVS_SLOT(kvs_state_api, view_get),
    KVS_SLOT(kvs_state_api, iter_open),      KVS_SLOT(kvs_state_api, iter_next),
    KVS_SLOT(kvs_state_api, iter_seek),      KVS_SLOT(kvs_state_api, iter_close),
    KVS_SLOT(kvs_state_api, restore_begin),  KVS_SLOT(kvs_state_api, restore_put),
    KVS_SLOT(kvs_state_api, restore_commit), KVS_SLOT(kvs_state_api, restore_abort),
    KVS_SLOT(kvs_state_api, stats)};
constexpr Slot kTransportSlots[] = {
    KVS_SLOT(kvs_transport_api, open),          KVS_SLOT(kvs_transport_api, start),
    KVS_SLOT(kvs_transport_api, stop),          KVS_SLOT(kvs_transport_api, close),
    KVS_SLOT(kvs_transport_api, get_extension), KVS_SLOT(kvs_transport_api, set_handshake),
    KVS_SLOT(kvs_transport_api, bound_address), KVS_SLOT(kvs_transport_api, stats),
    KVS_SLOT(kvs_transport_api, peer_set),      KVS_SLOT(kvs_transport_api, peer_remove),
    KVS_SLOT(kvs_transport_api, send),          KVS_SLOT(kvs_transport_api, stream_open),
    KVS_SLOT(kvs_transport_api, stream_write),  KVS_SLOT(kvs_transport_api, stream_finish),
    KVS_SLOT(kvs_transport_api, stream_abort)};
constexpr Slot kApiSlots[] = {KVS_SLOT(kvs_api_api, open), KVS_SLOT(kvs_api_api, start),
                              KVS_SLOT(kvs_api_api, stop), KVS_SLOT(kvs_api_api, close),
                              KVS_SLOT(kvs_api_api, bound_address)};

#undef KVS_SLOT

constexpr size_t end_of(std::span<const Slot> slots) {
  return slots.back().offset + sizeof(void*);
}
static_assert(end_of(kLogSlots) == KVS_LOG_API_SIZE_1_0 &&
                  end_of(kStateSlots) == KVS_STATE_API_SIZE_1_0 &&
                  end_of(kTransportSlots) == KVS_TRANSPORT_API_SIZE_1_0 &&
                  end_of(kApiSlots) == KVS_API_API_SIZE_1_0,
              "the functions of ABI 1.0 are mandatory, and all later ones are optional");

// An interface as this host implements it.
struct HostInterface {
  uint32_t minor;
  std::span<const Slot> mandatory;
};

HostInterface host_interface(const std::string& id) {
  if (id == KVS_LOG_ID) return {KVS_LOG_MINOR, kLogSlots};
  if (id == KVS_STATE_ID) return {KVS_STATE_MINOR, kStateSlots};
  if (id == KVS_TRANSPORT_ID) return {KVS_TRANSPORT_MINOR, kTransportSlots};
  return {KVS_API_MINOR, kApiSlots};
}

Status check_format(const std::string& path, const std::string& id, kvs_storage_format format) {
  if (format.oldest <= format.current) return Status();
  return plugin_error(Code::kInvalid, path,
                      "its " + id + " table has format.oldest " + std::to_string(format.oldest) +
                          ", which is above format.current " + std::to_string(format.current) +
                          "; correct them and rebuild");
}

}  // namespace

Status plugin_error(Code code, const std::string& path, const std::string& what) {
  return Status(code, "plugin " + path + ": " + what);
}

Status check_manifest(const std::string& path, const kvs_plugin_manifest* m) {
  if (m == nullptr) {
    return plugin_error(Code::kInvalid, path,
                        "kvs_plugin_entry returned NULL; return the manifest and rebuild");
  }
  if (m->magic != KVS_PLUGIN_MAGIC) {
    return plugin_error(
        Code::kInvalid, path,
        "its manifest has the wrong magic number; the file is corrupt or is not a kvstore plugin");
  }
  if (m->struct_size < KVS_PLUGIN_MANIFEST_SIZE_1_0) {
    return plugin_error(
        Code::kIncompatible, path,
        "its manifest has " + std::to_string(m->struct_size) + " bytes, this host needs " +
            std::to_string(KVS_PLUGIN_MANIFEST_SIZE_1_0) + "; rebuild it with this host's headers");
  }
  if (m->abi_major != KVS_ABI_MAJOR) {
    return plugin_error(
        Code::kIncompatible, path,
        "it was built for ABI " + version_text(m->abi_major, m->abi_minor) + ", this host has " +
            version_text(KVS_ABI_MAJOR, KVS_ABI_MINOR) +
            "; rebuild it with this host's headers or use the host it was built for");
  }
  if (m->pointer_bits != sizeof(void*) * 8 || m->little_endian != 1) {
    return plugin_error(Code::kIncompatible, path,
                        "it was built for a machine with " + std::to_string(m->pointer_bits) +
                            "-bit pointers" +
                            (m->little_endian == 1 ? "" : " and big-endian byte order") +
                            ", this host is 64-bit little-endian; rebuild it for this machine");
  }
  if (Status status = check_strings(path, *m); !status.ok()) return status;
  return check_functions(path, *m);
}

Status check_interface(const std::string& path, const kvs_plugin_manifest& m,
                       const std::string& interface_id) {
  const uint32_t minor = host_interface(interface_id).minor;
  for (uint32_t i = 0; i < m.interface_count; ++i) {
    const kvs_interface_ref& one = m.interfaces[i];
    if (one.id != interface_id) continue;
    if (one.min_minor <= minor) return Status();
    return plugin_error(Code::kIncompatible, path,
                        "it needs " + interface_id + " minor " + std::to_string(one.min_minor) +
                            ", this host has " + std::to_string(minor) + "; upgrade the host");
  }
  return plugin_error(Code::kUnsupported, path,
                      "it does not offer " + interface_id + ", only " + offered(m) +
                          "; choose another plugin for this role");
}

Status check_table(const std::string& path, const std::string& interface_id, const void* table) {
  if (table == nullptr) {
    return plugin_error(
        Code::kInvalid, path,
        "its manifest lists " + interface_id + ", but get_interface returned NULL; rebuild it");
  }
  uint32_t size;
  std::memcpy(&size, table, sizeof size);  // every table begins with its struct_size
  for (const Slot& slot : host_interface(interface_id).mandatory) {
    if (size < slot.offset + sizeof(void*)) {
      return plugin_error(Code::kIncompatible, path,
                          "its " + interface_id + " table has " + std::to_string(size) +
                              " bytes and ends before " + slot.name +
                              "; rebuild it with this host's headers");
    }
    const void* function;
    std::memcpy(&function, static_cast<const char*>(table) + slot.offset, sizeof function);
    if (function == nullptr) {
      return plugin_error(Code::kInvalid, path,
                          "its " + interface_id + " table has no function " + slot.name +
                              "; provide it and rebuild");
    }
  }
  if (interface_id == KVS_LOG_ID)
    return check_format(path, interface_id, static_cast<const kvs_log_api*>(table)->format);
  if (interface_id == KVS_STATE_ID)
    return check_format(path, interface_id, static_cast<const kvs_state_api*>(table)->format);
  return Status();
}

}  // namespace kvstore::host
