/* kvstore/abi/membership.h - kvstore.engine.membership/1: whether the node was removed.
 *
 * kvs_engine.get_extension(KVS_MEMBERSHIP_ID) returns the table, or NULL before ABI 1.1.
 *
 * A node that was removed from its cluster refuses all calls with CLOSED, except metrics() and the
 * verbs "health" and "cluster.status".  Unlike those verbs, this table never waits for the node, so
 * it suits liveness probes.
 *
 * Threads: [any-thread]. */
#ifndef KVS_ABI_MEMBERSHIP_H
#define KVS_ABI_MEMBERSHIP_H
#include "base.h"
KVS_BEGIN

#define KVS_MEMBERSHIP_ID "kvstore.engine.membership/1"

typedef struct kvs_membership {
  uint32_t struct_size;
  uint32_t reserved;
  void* ctx;
  /* Returns 1 once the node knows of its removal, and 0 until then. */
  uint32_t (*is_removed)(void* ctx) KVS_NOEXCEPT;
} kvs_membership;

KVS_END
#endif
