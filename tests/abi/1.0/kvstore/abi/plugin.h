/* A frozen copy of ABI 1.0, without its comments.  Never edit it. */
#ifndef KVS_ABI_PLUGIN_H
#define KVS_ABI_PLUGIN_H
#include "host.h"
KVS_BEGIN

#define KVS_PLUGIN_MAGIC 0x3153564Bu
#define KVS_PLUGIN_ENTRY_NAME "kvs_plugin_entry"

typedef struct kvs_interface_ref {
  const char* id;
  uint32_t minor;
  uint32_t min_minor;
} kvs_interface_ref;

enum { KVS_PLUGIN_UNLOADABLE = 1u << 0 };

typedef struct kvs_plugin_manifest {
  uint32_t struct_size;
  uint32_t magic;
  uint16_t abi_major, abi_minor;
  uint8_t pointer_bits;
  uint8_t little_endian;
  uint16_t reserved;
  uint64_t flags;
  const char* id;
  const char* version;
  const char* summary;
  const char* build;
  const char* config_schema;
  const kvs_interface_ref* interfaces;
  uint32_t interface_count;
  uint32_t reserved2;
  kvs_status (*load)(const kvs_host* host, kvs_error* err) KVS_NOEXCEPT;
  void (*unload)(void) KVS_NOEXCEPT;
  const void* (*get_interface)(const char* id)KVS_NOEXCEPT;
} kvs_plugin_manifest;
#define KVS_PLUGIN_MANIFEST_SIZE_1_0 104u

KVS_EXPORT const kvs_plugin_manifest* kvs_plugin_entry(void) KVS_NOEXCEPT;
typedef const kvs_plugin_manifest* (*kvs_plugin_entry_fn)(void)KVS_NOEXCEPT;

KVS_END
#endif
