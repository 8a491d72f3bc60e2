// The feature level that every node of the cluster supports.
//
// This extension of the engine is for kvstore's own APIs.  It is not part of the ABI: any host may
// lack it, and a changed table gets a new id.  Concurrency: [any-thread].
#pragma once

#include <cstdint>
#include <optional>

#include <kvstore/abi/api.h>

namespace kvstore::sdk {

struct FeatureLevelTable {
  static constexpr const char* kId = "kvstore.internal.feature-level/1";

  void* ctx;
  uint32_t (*level)(void* ctx) noexcept;
};

// Returns nullopt if the host lacks the extension.  Never waits, and checks no access.
inline std::optional<uint32_t> feature_level_of(const kvs_engine* engine) {
  if (!KVS_HAS(engine, get_extension)) return std::nullopt;
  const auto* table = static_cast<const FeatureLevelTable*>(
      engine->get_extension(engine->ctx, FeatureLevelTable::kId));
  if (table == nullptr) return std::nullopt;
  return table->level(table->ctx);
}

}  // namespace kvstore::sdk
