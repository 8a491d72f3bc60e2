/* A frozen copy of ABI 1.0, without its comments.  Never edit it. */
#ifndef KVS_ABI_STORAGE_H
#define KVS_ABI_STORAGE_H
#include "host.h"
KVS_BEGIN

#define KVS_STORAGE_INSTANCES_MAX 64u
#define KVS_STORAGE_MARKER "ENGINE"

typedef struct kvs_storage_format {
  uint16_t current;
  uint16_t oldest;
} kvs_storage_format;

typedef struct kvs_storage_options {
  uint32_t struct_size;
  uint32_t flags;
  kvs_slice data_dir;
  kvs_slice config_json;
} kvs_storage_options;

enum { KVS_STORAGE_CREATE = 1u };

KVS_END
#endif
