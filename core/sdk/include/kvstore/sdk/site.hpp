// The role of a keyspace among its copies, with which clients follow a planned switch.
//
// This extension of the engine is for kvstore's own APIs.  It is not part of the ABI: any host may
// lack it, and a changed table gets a new id.  Concurrency: [any-thread].
#pragma once

#include <string>
#include <string_view>

#include <kvstore/abi/api.h>
#include <kvstore/sdk/slice.hpp>

namespace kvstore::sdk {

struct SiteTable {
  static constexpr const char* kId = "kvstore.internal.site/1";

  void* ctx;
  void (*describe)(void* ctx, const kvs_slice* keyspace, bool is_foreign, kvs_slice_sink sink,
                   void* sctx) noexcept;
};

// Returns the value of X-Kvstore-Site (docs/reference/standbys.md), or "" if the response has none.
// `is_foreign`: the request has named another cluster.  The value is at least as new as any
// linearizable read that this node has completed.  Never waits, and checks no access.
inline std::string site_of(const kvs_engine* engine, std::string_view keyspace, bool is_foreign) {
  std::string text;
  if (!KVS_HAS(engine, get_extension)) return text;
  const auto* table =
      static_cast<const SiteTable*>(engine->get_extension(engine->ctx, SiteTable::kId));
  const kvs_slice name = slice(keyspace);
  if (table != nullptr) table->describe(table->ctx, &name, is_foreign, append_to_string, &text);
  return text;
}

}  // namespace kvstore::sdk
