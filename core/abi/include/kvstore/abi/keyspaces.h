/* kvstore/abi/keyspaces.h - kvstore.engine.keyspaces/1: which keyspaces exist, and where.
 *
 * kvs_engine.get_extension(KVS_KEYSPACES_ID) returns the table, or NULL before ABI 1.4.
 *
 * A keyspace that is deleted and created again has the same name, but other data, revisions and
 * terms.  Only its group number differs, so a front end must key by that whatever it remembers.
 *
 * The functions use this node's copy of the catalog.  They never wait, and check no access.
 *
 * Threads: [any-thread]. */
#ifndef KVS_ABI_KEYSPACES_H
#define KVS_ABI_KEYSPACES_H
#include "base.h"
KVS_BEGIN

#define KVS_KEYSPACES_ID "kvstore.engine.keyspaces/1"

typedef struct kvs_keyspaces {
  uint32_t struct_size;
  uint32_t reserved;
  void* ctx;
  kvs_slice own; /* the name of this API instance's keyspace */

  /* Returns the group number of a keyspace, for kvs_call.group.  Numbers increase, and are never
   * used again.  Returns 0 for KVS_KEYSPACE_DEFAULT, and if there is no such keyspace. */
  uint64_t (*group_of)(void* ctx, const kvs_slice* name) KVS_NOEXCEPT;

  /* Calls `sink` once with a JSON object:
   * - "group" and "cluster_id", as in the keyspace's cluster.status.
   * - "hosted": true if this node accepts its calls.
   * - "hosts": the other nodes that have a replica, as {"node_id", "api_address"}.  The address is
   *   that of the API instance of the same name, and is absent if it is unknown.
   * Errors: NOT_FOUND if there is no such keyspace.  UNREACHABLE if this node knows none of that
   * name, but is not up to date. */
  kvs_status (*describe)(void* ctx, const kvs_slice* name, kvs_slice_sink sink, void* sctx,
                         kvs_error* err) KVS_NOEXCEPT;
} kvs_keyspaces;

KVS_END
#endif
