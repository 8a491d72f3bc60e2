/* A frozen copy of ABI 1.0, without its comments.  Never edit it. */
#ifndef KVS_ABI_TLS_H
#define KVS_ABI_TLS_H
#include "base.h"
KVS_BEGIN

#define KVS_TLS_ID "kvstore.host.tls/1"

typedef struct kvs_tls_session kvs_tls_session;

enum { KVS_TLS_CLIENTS = 1, KVS_TLS_PEERS = 2 };

enum { KVS_TLS_OFF = 0, KVS_TLS_OPTIONAL = 1, KVS_TLS_REQUIRED = 2 };

enum { KVS_TLS_WANT_NOTHING = 0, KVS_TLS_WANT_READ = 1, KVS_TLS_WANT_WRITE = 2 };

typedef struct kvs_tls_progress {
  uint64_t bytes;
  uint32_t want;
  uint32_t reserved;
} kvs_tls_progress;

enum { KVS_TLS_ASK_CERTIFICATE = 1, KVS_TLS_REQUIRE_CERTIFICATE = 2, KVS_TLS_REQUIRE_1_3 = 4 };

typedef struct kvs_tls_material {
  uint32_t struct_size;
  uint32_t flags;
  uint64_t generation;
  kvs_slice chain;
  kvs_slice key;
  kvs_slice ca;
} kvs_tls_material;
typedef kvs_status (*kvs_tls_material_sink)(void* ctx, const kvs_tls_material* m) KVS_NOEXCEPT;

typedef struct kvs_tls {
  uint32_t struct_size;
  uint32_t reserved;
  void* ctx;
  uint32_t (*mode)(void* ctx, uint32_t role) KVS_NOEXCEPT;
  kvs_status (*open)(void* ctx, uint32_t role, int32_t fd, const char* server_name,
                     const kvs_slice* protocols, uint32_t protocol_count, kvs_tls_session** out,
                     kvs_error* err) KVS_NOEXCEPT;
  void (*close)(kvs_tls_session* s) KVS_NOEXCEPT;
  kvs_status (*handshake)(kvs_tls_session* s, kvs_tls_progress* out, kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*read)(kvs_tls_session* s, uint8_t* buffer, size_t room, kvs_tls_progress* out,
                     kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*write)(kvs_tls_session* s, const kvs_slice* parts, uint32_t n, kvs_tls_progress* out,
                      kvs_error* err) KVS_NOEXCEPT;
  uint64_t (*pending)(kvs_tls_session* s) KVS_NOEXCEPT;
  kvs_status (*protocol)(kvs_tls_session* s, kvs_slice_sink sink, void* sctx) KVS_NOEXCEPT;
  kvs_status (*principal)(kvs_tls_session* s, kvs_slice_sink sink, void* sctx) KVS_NOEXCEPT;
  kvs_status (*material)(void* ctx, uint32_t role, kvs_tls_material_sink sink, void* sctx,
                         kvs_error* err) KVS_NOEXCEPT;
  kvs_status (*identify)(void* ctx, uint32_t role, const kvs_slice* certificate,
                         kvs_slice_sink sink, void* sctx, kvs_error* err) KVS_NOEXCEPT;
  void (*shutdown)(kvs_tls_session* s) KVS_NOEXCEPT;
} kvs_tls;
#define KVS_TLS_SIZE_1_0 112u

KVS_END
#endif
