/* A frozen copy of ABI 1.0, without its comments.  Never edit it. */
#ifndef KVS_ABI_BASE_H
#define KVS_ABI_BASE_H
#include <stddef.h>
#include <stdint.h>

#define KVS_ABI_MAJOR 1u
#define KVS_ABI_MINOR 0u

#if defined(__cplusplus)
#define KVS_NOEXCEPT noexcept
#define KVS_BEGIN extern "C" {
#define KVS_END }
#else
#define KVS_NOEXCEPT
#define KVS_BEGIN
#define KVS_END
#endif
#define KVS_EXPORT __attribute__((visibility("default")))

#define KVS_HAS(table, member)                                                                 \
  ((table)->struct_size >= offsetof(__typeof__(*(table)), member) + sizeof((table)->member) && \
   (table)->member != NULL)

#define KVS_COVERS(s, member) \
  ((s)->struct_size >= offsetof(__typeof__(*(s)), member) + sizeof((s)->member))

KVS_BEGIN

typedef int32_t kvs_status;
enum {
  KVS_OK = 0,
  KVS_E_INVALID = -1,
  KVS_E_UNSUPPORTED = -2,
  KVS_E_INCOMPATIBLE = -3,
  KVS_E_UNAUTHENTICATED = -4,
  KVS_E_DENIED = -5,
  KVS_E_NOT_FOUND = -10,
  KVS_E_END = -11,
  KVS_E_COMPACTED = -12,
  KVS_E_CONFLICT = -13,
  KVS_E_NOT_LEADER = -14,
  KVS_E_BUSY = -20,
  KVS_E_TIMEOUT = -21,
  KVS_E_UNREACHABLE = -22,
  KVS_E_INDETERMINATE = -30,
  KVS_E_CANCELLED = -40,
  KVS_E_CLOSED = -41,
  KVS_E_NO_MEMORY = -50,
  KVS_E_NO_SPACE = -51,
  KVS_E_IO = -52,
  KVS_E_CORRUPT = -53,
  KVS_E_INTERNAL = -54
};

typedef struct kvs_error {
  uint32_t struct_size;
  kvs_status code;
  int32_t sys_errno;
  uint32_t reserved;
  char message[240];
} kvs_error;

typedef struct kvs_slice {
  const uint8_t* data;
  size_t len;
} kvs_slice;

typedef struct kvs_buf {
  const uint8_t* data;
  size_t len;
  void* owner;
  void (*release)(void* owner) KVS_NOEXCEPT;
} kvs_buf;

typedef struct kvs_pair {
  kvs_slice key;
  kvs_slice value;
} kvs_pair;

typedef struct kvs_log_id {
  uint64_t term;
  uint64_t index;
} kvs_log_id;

typedef uint64_t kvs_node_id;

typedef kvs_status (*kvs_slice_sink)(void* ctx, const kvs_slice* s) KVS_NOEXCEPT;

KVS_END
#endif
