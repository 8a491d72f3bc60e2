/* A frozen copy of ABI 1.0, without its comments.  Never edit it. */
#ifndef KVS_ABI_API_H
#define KVS_ABI_API_H
#include "host.h"
KVS_BEGIN

#define KVS_API_ID "kvstore.api/1"
#define KVS_API_MINOR 0u
#define KVS_KEYSPACE_DEFAULT "default"

typedef struct kvs_api kvs_api;
typedef struct kvs_reader kvs_reader;
typedef struct kvs_upload kvs_upload;
typedef struct kvs_watch kvs_watch;
typedef struct kvs_blob kvs_blob;

typedef struct kvs_call {
  uint32_t struct_size;
  uint32_t flags;
  uint64_t deadline_ns;
  kvs_slice request_id;
  kvs_slice principal;
  kvs_slice credential;
  kvs_slice remote_address;
  uint8_t trace_id[16];
  uint8_t span_id[8];
  uint64_t request_revision;
  kvs_slice keyspace;
} kvs_call;
enum { KVS_CALL_NO_FORWARD = 1u, KVS_CALL_SECURE = 2u, KVS_CALL_MORE = 4u };

enum {
  KVS_RANGE_KEY = 0,
  KVS_RANGE_UNTIL = 1,
  KVS_RANGE_PREFIX = 2,
  KVS_RANGE_FROM = 3,
  KVS_RANGE_ALL = 4
};
typedef struct kvs_range {
  kvs_slice key;
  kvs_slice end;
  uint32_t kind;
  uint32_t reserved;
} kvs_range;

typedef struct kvs_item {
  kvs_slice key;
  kvs_slice value;
  uint64_t create_revision;
  uint64_t mod_revision;
  uint64_t version;
  uint64_t lease;
  uint64_t value_bytes;
  uint64_t ttl_ms;
  uint64_t reserved[1];
} kvs_item;

enum {
  KVS_CMP_VALUE = 1,
  KVS_CMP_MOD_REVISION = 2,
  KVS_CMP_CREATE_REVISION = 3,
  KVS_CMP_VERSION = 4,
  KVS_CMP_LEASE = 5
};
enum { KVS_CMP_EQ = 1, KVS_CMP_NE = 2, KVS_CMP_LT = 3, KVS_CMP_GT = 4 };
enum { KVS_CMP_ABSENT_AS_ZERO = 1u << 16 };
typedef struct kvs_compare {
  uint32_t target;
  uint32_t op;
  kvs_range range;
  kvs_slice value;
  uint64_t number;
  uint32_t flags;
  uint32_t reserved[3];
} kvs_compare;

enum { KVS_OP_PUT = 1, KVS_OP_DELETE = 2, KVS_OP_GET = 3, KVS_OP_TXN = 4 };
enum {
  KVS_OP_PREV = 1u << 0,
  KVS_OP_KEYS_ONLY = 1u << 1,
  KVS_OP_COUNT_ONLY = 1u << 2,
  KVS_OP_REVERSE = 1u << 3,
  KVS_OP_TOTAL = 1u << 17,
  KVS_OP_KEEP_VALUE = 1u << 18,
  KVS_OP_KEEP_LEASE = 1u << 19
};
typedef struct kvs_op {
  uint32_t kind;
  uint32_t flags;
  kvs_range range;
  kvs_slice value;
  kvs_upload* upload;
  uint64_t lease;
  uint64_t ttl_ms;
  uint64_t limit;
  const struct kvs_txn* txn;
  uint64_t reserved[2];
} kvs_op;

typedef struct kvs_op_result {
  uint32_t kind, flags;
  const kvs_item* items;
  uint64_t item_count;
  uint64_t count;
  uint64_t reserved[2];
} kvs_op_result;

typedef struct kvs_txn {
  uint32_t struct_size;
  uint32_t flags;
  const kvs_compare* compares;
  const kvs_op *then_ops, *else_ops;
  uint32_t compare_count, then_count, else_count, reserved;
} kvs_txn;

enum { KVS_COMMITTED_NO = 0, KVS_COMMITTED_YES = 1, KVS_COMMITTED_UNKNOWN = 2 };
enum { KVS_REPLAYED = 1, KVS_REPLAYED_SHORTENED = 2 };
typedef struct kvs_result {
  uint32_t struct_size;
  kvs_status status;
  kvs_log_id at;
  uint64_t revision;
  uint32_t committed;
  uint32_t succeeded;
  uint32_t replayed;
  uint32_t op_count;
  const kvs_op_result* ops;
  kvs_slice leader_name;
  kvs_slice leader_api_address;
  kvs_slice json;
  kvs_slice message;
  uint64_t compacted_revision;
} kvs_result;
typedef void (*kvs_done)(void* user, const kvs_result* r) KVS_NOEXCEPT;

enum { KVS_READ_LINEARIZABLE = 0, KVS_READ_LEASE = 1, KVS_READ_STALE = 2 };
typedef struct kvs_read_options {
  uint32_t struct_size;
  uint32_t consistency;
  uint64_t revision;
  uint64_t min_revision;
  uint64_t max_staleness_ms;
} kvs_read_options;
typedef void (*kvs_read_done)(void* user, const kvs_result* r, kvs_reader* rd) KVS_NOEXCEPT;
typedef kvs_status (*kvs_item_sink)(void* ctx, const kvs_item* it) KVS_NOEXCEPT;

typedef struct kvs_origin {
  uint32_t struct_size;
  uint32_t flags;
  uint64_t time_ms;
  uint64_t user_id;
  kvs_slice user;
} kvs_origin;
enum { KVS_ORIGIN_EXPIRED = 1u << 0 };

enum { KVS_EVENT_PUT = 1, KVS_EVENT_DELETE = 2 };
enum { KVS_EVENT_MORE = 1u << 0 };
typedef struct kvs_event {
  uint32_t kind;
  uint32_t flags;
  kvs_item now;
  const kvs_item* prev;
  uint64_t revision;
  const kvs_origin* origin;
} kvs_event;
typedef struct kvs_watch_options {
  uint32_t struct_size;
  uint32_t flags;
  kvs_range range;
  uint64_t from_revision;
  uint32_t credit;
  uint32_t reserved;
} kvs_watch_options;
enum {
  KVS_WATCH_PREV = 1u,
  KVS_WATCH_PROGRESS = 2u,
  KVS_WATCH_REPORT_COMPACTED = 4u,
  KVS_WATCH_ORIGIN = 8u
};
typedef void (*kvs_watch_fn)(void* user, kvs_status status, const kvs_event* e, uint32_t n,
                             uint64_t revision) KVS_NOEXCEPT;

typedef struct kvs_engine {
  uint32_t struct_size;
  uint32_t reserved;
  void* ctx;
  kvs_status (*txn)(void* ctx, const kvs_call* c, const kvs_txn* t, kvs_done done, void* user,
                    kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*read_open)(void* ctx, const kvs_call* c, const kvs_read_options* o,
                          kvs_read_done done, void* user, kvs_reader** now,
                          kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*read_revision)(kvs_reader* r, uint64_t* revision, kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*get)(kvs_reader* r, const kvs_slice* key, kvs_item_sink sink, void* sctx,
                    kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*scan)(kvs_reader* r, const kvs_range* range, uint32_t flags, uint64_t limit,
                     uint64_t bytes_max, kvs_item_sink sink, void* sctx, kvs_slice_sink cursor,
                     kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*value_read)(kvs_reader* r, const kvs_slice* key, uint64_t offset, uint64_t bytes,
                           kvs_slice_sink sink, void* sctx, kvs_error* err) KVS_NOEXCEPT;
  void (*read_close)(kvs_reader* r) KVS_NOEXCEPT;
  kvs_status (*upload_open)(void* ctx, const kvs_call* c, uint64_t total_bytes, kvs_upload** out,
                            kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*upload_write)(kvs_upload* u, const kvs_slice* chunk, kvs_done done, void* user,
                             kvs_error* err) KVS_NOEXCEPT;
  void (*upload_close)(kvs_upload* u) KVS_NOEXCEPT;
  kvs_status (*watch_open)(void* ctx, const kvs_call* c, const kvs_watch_options* o,
                           kvs_watch_fn fn, void* user, kvs_watch** out,
                           kvs_error* err) KVS_NOEXCEPT;
  void (*watch_credit)(kvs_watch* w, uint32_t batches) KVS_NOEXCEPT;
  void (*watch_close)(kvs_watch* w) KVS_NOEXCEPT;
  kvs_status (*control)(void* ctx, const kvs_call* c, const char* verb, const kvs_slice* json,
                        kvs_done done, void* user, kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*blob_open)(void* ctx, const kvs_call* c, const char* what, kvs_blob** out,
                          kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*blob_read)(kvs_blob* b, uint64_t bytes_max, kvs_slice_sink sink, void* sctx,
                          kvs_error* err) KVS_NOEXCEPT;
  void (*blob_close)(kvs_blob* b) KVS_NOEXCEPT;
  kvs_status (*metrics)(void* ctx, const kvs_call* c, kvs_slice_sink text, void* sctx,
                        kvs_error* err) KVS_NOEXCEPT;
  const void* (*get_extension)(void* ctx, const char* id)KVS_NOEXCEPT;
  void (*calls_end)(void* ctx) KVS_NOEXCEPT;
  kvs_status (*count)(kvs_reader* r, const kvs_range* range, uint64_t* out,
                      kvs_error* err) KVS_NOEXCEPT;
  void (*watch_progress)(kvs_watch* w) KVS_NOEXCEPT;
} kvs_engine;
#define KVS_ENGINE_SIZE_1_0 192u

typedef struct kvs_api_options {
  uint32_t struct_size;
  uint32_t flags;
  kvs_slice name;
  kvs_slice listen_address;
  kvs_slice advertise_address;
  kvs_slice config_json;
  const kvs_engine* engine;
  kvs_slice node_name;
} kvs_api_options;

typedef struct kvs_api_api {
  uint32_t struct_size;
  uint32_t reserved;
  kvs_status (*open)(const kvs_host* h, const kvs_api_options* o, kvs_api** out,
                     kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*start)(kvs_api* a, kvs_error* err) KVS_NOEXCEPT;
  void (*stop)(kvs_api* a) KVS_NOEXCEPT;
  void (*close)(kvs_api* a) KVS_NOEXCEPT;
  kvs_status (*bound_address)(kvs_api* a, kvs_slice_sink sink, void* ctx) KVS_NOEXCEPT;
} kvs_api_api;
#define KVS_API_API_SIZE_1_0 48u

KVS_END
#endif
