/* A frozen copy of ABI 1.0, without its comments.  Never edit it. */
#ifndef KVS_ABI_HOST_H
#define KVS_ABI_HOST_H
#include "base.h"
KVS_BEGIN

enum {
  KVS_LEVEL_TRACE,
  KVS_LEVEL_DEBUG,
  KVS_LEVEL_INFO,
  KVS_LEVEL_WARN,
  KVS_LEVEL_ERROR,
  KVS_LEVEL_PLUGIN_BUG = 100,
  KVS_LEVEL_HOST_BUG = 101
};

enum { KVS_METRIC_COUNTER = 1, KVS_METRIC_GAUGE = 2, KVS_METRIC_HISTOGRAM = 3 };

typedef struct kvs_metrics {
  uint32_t struct_size;
  uint32_t reserved;
  void* ctx;
  kvs_status (*series)(void* ctx, uint32_t kind, const char* name, const char* help,
                       const char* labels, uint64_t* handle) KVS_NOEXCEPT;
  void (*add)(void* ctx, uint64_t handle, double v) KVS_NOEXCEPT;
  void (*set)(void* ctx, uint64_t handle, double v) KVS_NOEXCEPT;
  void (*observe)(void* ctx, uint64_t handle, double v) KVS_NOEXCEPT;
} kvs_metrics;
#define KVS_METRICS_SIZE_1_0 48u

typedef struct kvs_host {
  uint32_t struct_size;
  uint16_t abi_major, abi_minor;
  void* ctx;
  const char* name;
  const char* version;
  void (*log)(const struct kvs_host* h, int32_t level, const char* file, uint32_t line,
              const char* msg, size_t len) KVS_NOEXCEPT;
  int32_t (*log_enabled)(const struct kvs_host* h, int32_t level) KVS_NOEXCEPT;
  uint64_t (*now_ns)(const struct kvs_host* h) KVS_NOEXCEPT;
  uint64_t (*random_u64)(const struct kvs_host* h) KVS_NOEXCEPT;
  void (*fatal)(const struct kvs_host* h, kvs_status why, const char* msg) KVS_NOEXCEPT;
  const void* (*get_extension)(const struct kvs_host* h, const char* id)KVS_NOEXCEPT;
} kvs_host;
#define KVS_HOST_SIZE_1_0 80u

KVS_END
#endif
