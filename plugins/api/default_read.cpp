#include "api/default_read.hpp"

#include <string>

#include <kvstore/sdk/requests.hpp>
#include <kvstore/sdk/text/duration.hpp>

namespace kvstore::api {

std::optional<uint32_t> parse_consistency(std::string_view name) {
  if (name == "linearizable") return KVS_READ_LINEARIZABLE;
  if (name == "lease") return KVS_READ_LEASE;
  if (name == "stale") return KVS_READ_STALE;
  return std::nullopt;
}

kvs_read_options parse_default_read(sdk::Options* options) {
  const std::string name = options->text("default_consistency");
  const std::optional<uint32_t> consistency = parse_consistency(name);
  if (!consistency) {
    throw sdk::Error(KVS_E_INVALID, "/default_consistency: unknown value '" + name +
                                        "': use linearizable, lease or stale");
  }
  kvs_read_options read = sdk::read_options(*consistency);
  const std::string staleness = options->text("default_max_staleness");
  if (staleness.empty()) return read;
  if (read.consistency != KVS_READ_STALE) {
    throw sdk::Error(KVS_E_INVALID,
                     "/default_max_staleness: requires the default_consistency stale, not " + name);
  }
  read.max_staleness_ms = sdk::parse_duration_ms(staleness).value_or(0);
  if (read.max_staleness_ms == 0) {
    throw sdk::Error(KVS_E_INVALID, "/default_max_staleness: invalid duration '" + staleness +
                                        "': use a value such as 500ms or 2s");
  }
  return read;
}

}  // namespace kvstore::api
