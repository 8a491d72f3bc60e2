/* A frozen copy of ABI 1.0, without its comments.  Never edit it. */
#ifndef KVS_ABI_LOG_H
#define KVS_ABI_LOG_H
#include "storage.h"
KVS_BEGIN

#define KVS_LOG_ID "kvstore.log/1"
#define KVS_LOG_MINOR 0u
#define KVS_LOG_ENTRY_BYTES_MAX (72u << 20)

typedef struct kvs_log kvs_log;

typedef struct kvs_hard_state {
  uint64_t term;
  kvs_node_id voted_for;
  uint64_t commit;
} kvs_hard_state;

typedef struct kvs_entry {
  kvs_log_id id;
  uint32_t kind;
  uint32_t crc32c;
  kvs_slice data;
} kvs_entry;

typedef struct kvs_log_state {
  uint32_t struct_size;
  uint32_t flags;
  kvs_hard_state hard;
  kvs_log_id base;
  kvs_log_id last;
} kvs_log_state;

enum { KVS_LOG_SYNC = 1u << 0, KVS_LOG_SET_HARD_STATE = 1u << 1, KVS_LOG_TRUNCATE = 1u << 2 };

typedef struct kvs_log_write {
  uint32_t struct_size;
  uint32_t flags;
  kvs_hard_state hard;
  uint64_t truncate_from;
  const kvs_entry* entries;
  uint64_t entry_count;
} kvs_log_write;

typedef kvs_status (*kvs_entry_sink)(void* ctx, const kvs_entry* e) KVS_NOEXCEPT;

typedef struct kvs_log_api {
  uint32_t struct_size;
  kvs_storage_format format;
  kvs_status (*open)(const kvs_host* host, const kvs_storage_options* opt, kvs_log** out,
                     kvs_error* err) KVS_NOEXCEPT;
  void (*close)(kvs_log* l) KVS_NOEXCEPT;
  const void* (*get_extension)(kvs_log* l, const char* id)KVS_NOEXCEPT;
  kvs_status (*write)(kvs_log* l, const kvs_log_write* w, kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*compact)(kvs_log* l, const kvs_log_id* upto, kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*reset)(kvs_log* l, const kvs_log_id* base, kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*state)(kvs_log* l, kvs_log_state* out, kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*read)(kvs_log* l, uint64_t first, uint64_t max_count, uint64_t max_bytes,
                     kvs_entry_sink sink, void* ctx, kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*term)(kvs_log* l, uint64_t index, uint64_t* term, kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*stats)(kvs_log* l, kvs_slice_sink json, void* ctx) KVS_NOEXCEPT;
} kvs_log_api;
#define KVS_LOG_API_SIZE_1_0 88u

KVS_END
#endif
