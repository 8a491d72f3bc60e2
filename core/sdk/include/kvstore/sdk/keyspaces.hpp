// The keyspaces that an API plugin can address.  See kvstore/abi/keyspaces.h.  Needs nlohmann_json.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include <kvstore/abi/keyspaces.h>
#include <kvstore/sdk/reader.hpp>

namespace kvstore::sdk {

// With a host that lacks the extension, only `default` exists.  Copyable.
// Concurrency: [any-thread], between the plugin's start() and the return of its stop().
class Keyspaces {
 public:
  explicit Keyspaces(const kvs_engine* engine)
      : table_(static_cast<const kvs_keyspaces*>(
            KVS_HAS(engine, get_extension) ? engine->get_extension(engine->ctx, KVS_KEYSPACES_ID)
                                           : nullptr)) {}

  // Returns the name of this API instance's keyspace.
  std::string_view own() const {
    return table_ != nullptr ? view(table_->own) : KVS_KEYSPACE_DEFAULT;
  }

  // Returns 0 for `default`, and if there is no such keyspace.
  uint64_t group_of(std::string_view name) const {
    const kvs_slice bytes = slice(name);
    return table_ != nullptr ? table_->group_of(table_->ctx, &bytes) : 0;
  }

  // Throws EngineError if there is no such keyspace.
  nlohmann::json describe(std::string_view name) const {
    if (table_ == nullptr) throw EngineError(KVS_E_NOT_FOUND, "this server has no keyspaces");
    const kvs_slice bytes = slice(name);
    std::string text;
    call_engine(table_->describe, table_->ctx, &bytes, append_to_string, &text);
    return nlohmann::json::parse(text);
  }

 private:
  const kvs_keyspaces* table_;
};

}  // namespace kvstore::sdk
