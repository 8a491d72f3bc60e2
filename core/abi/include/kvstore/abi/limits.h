/* kvstore/abi/limits.h - kvstore.engine.limits/1: the limits of the engine.
 *
 * kvs_engine.get_extension(KVS_LIMITS_ID) returns the table, or NULL before ABI 1.3.  The engine
 * enforces the limits.  A front end needs them only to refuse a request before it has read all of
 * it, or to split one.
 *
 * Threads: [any-thread].  The values never change. */
#ifndef KVS_ABI_LIMITS_H
#define KVS_ABI_LIMITS_H
#include "base.h"
KVS_BEGIN

#define KVS_LIMITS_ID "kvstore.engine.limits/1"

typedef struct kvs_limits {
  uint32_t struct_size;
  uint32_t reserved;
  uint64_t key_bytes_max;
  uint64_t value_bytes_max;
  uint64_t txn_operations_max; /* for each of the three lists of a kvs_txn */
  uint64_t readers_max;        /* open readers of all front ends together */
} kvs_limits;

KVS_END
#endif
