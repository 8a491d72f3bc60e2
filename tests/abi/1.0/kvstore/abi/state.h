/* A frozen copy of ABI 1.0, without its comments.  Never edit it. */
#ifndef KVS_ABI_STATE_H
#define KVS_ABI_STATE_H
#include "storage.h"
KVS_BEGIN

#define KVS_STATE_ID "kvstore.state/1"
#define KVS_STATE_MINOR 0u
#define KVS_STATE_TABLES 16u
#define KVS_STATE_KEY_BYTES_MAX (132u << 10)
#define KVS_STATE_VALUE_BYTES_MAX (8u << 20)
#define KVS_STATE_META_BYTES_MAX (1u << 20)

typedef struct kvs_state kvs_state;
typedef struct kvs_view kvs_view;
typedef struct kvs_iter kvs_iter;
typedef struct kvs_restore kvs_restore;

enum { KVS_KV_PUT = 1, KVS_KV_DELETE = 2, KVS_KV_DELETE_RANGE = 3 };

typedef struct kvs_kv_op {
  uint32_t kind;
  uint32_t table;
  kvs_slice key;
  kvs_slice value;
} kvs_kv_op;

typedef struct kvs_applied {
  uint32_t struct_size;
  uint32_t reserved;
  kvs_log_id at;
  kvs_slice meta;
} kvs_applied;

typedef struct kvs_kv_batch {
  uint32_t struct_size;
  uint32_t flags;
  const kvs_kv_op* ops;
  uint64_t op_count;
  const kvs_applied* applied;
} kvs_kv_batch;
enum { KVS_KV_SYNC = 1u };

typedef struct kvs_iter_options {
  uint32_t struct_size;
  uint32_t flags;
  uint32_t table;
  uint32_t reserved;
  kvs_slice lower;
  kvs_slice upper;
} kvs_iter_options;

typedef kvs_status (*kvs_found_sink)(void* ctx, uint32_t i, uint32_t found,
                                     const kvs_slice* value) KVS_NOEXCEPT;
enum { KVS_ITER_REVERSE = 1u, KVS_ITER_KEYS_ONLY = 2u };

typedef struct kvs_state_api {
  uint32_t struct_size;
  kvs_storage_format format;
  kvs_status (*open)(const kvs_host* host, const kvs_storage_options* opt, kvs_state** out,
                     kvs_error* err) KVS_NOEXCEPT;
  void (*close)(kvs_state* s) KVS_NOEXCEPT;
  const void* (*get_extension)(kvs_state* s, const char* id)KVS_NOEXCEPT;
  kvs_status (*write)(kvs_state* s, const kvs_kv_batch* b, kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*sync)(kvs_state* s, kvs_log_id* durable, kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*get_many)(kvs_state* s, uint32_t table, const kvs_slice* keys, uint32_t n,
                         kvs_found_sink sink, void* ctx, kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*view_open)(kvs_state* s, kvs_view** out, kvs_error* err) KVS_NOEXCEPT;
  void (*view_close)(kvs_view* v) KVS_NOEXCEPT;
  kvs_status (*view_applied)(kvs_view* v, kvs_log_id* at, kvs_slice_sink meta, void* ctx,
                             kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*view_get)(kvs_view* v, uint32_t table, const kvs_slice* key, kvs_slice_sink sink,
                         void* ctx, kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*iter_open)(kvs_view* v, const kvs_iter_options* opt, kvs_iter** out,
                          kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*iter_next)(kvs_iter* it, kvs_pair* out, uint32_t cap, uint64_t bytes_max,
                          uint32_t* n, kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*iter_seek)(kvs_iter* it, const kvs_slice* key, kvs_error* err) KVS_NOEXCEPT;
  void (*iter_close)(kvs_iter* it) KVS_NOEXCEPT;
  kvs_status (*restore_begin)(kvs_state* s, kvs_restore** out, kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*restore_put)(kvs_restore* r, uint32_t table, const kvs_pair* pairs, uint32_t n,
                            kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*restore_commit)(kvs_restore* r, const kvs_applied* applied,
                               kvs_error* err) KVS_NOEXCEPT;
  void (*restore_abort)(kvs_restore* r) KVS_NOEXCEPT;
  kvs_status (*stats)(kvs_state* s, kvs_slice_sink json, void* ctx) KVS_NOEXCEPT;
} kvs_state_api;
#define KVS_STATE_API_SIZE_1_0 160u

KVS_END
#endif
