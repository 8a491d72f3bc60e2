// Builds the commands of a mirror, and describes what a standby must share with its source.
#pragma once

#include <string>

#include <fmt/format.h>

#include "kv/auth/records.hpp"
#include "kv/mirror/base.hpp"
#include "kv/mirror/queries.hpp"
#include "kv/records/lease_records.hpp"
#include "kv/records/namespace_records.hpp"
#include "kv/records/system_records.hpp"
#include "support/memory_store.hpp"

namespace kvstore::test {

inline kv::MirrorCommand command_of(const kv::MirrorStep& step, uint64_t secret = 0) {
  return {kv::encode_mirror_step(step), fmt::format("{:{}}", secret, kv::auth::kSecretBytes)};
}

inline std::string base_of(const MemoryData& data) {
  std::string base;
  for (const auto& [table, pairs] : data.tables) {
    for (const auto& [key, value] : pairs) kv::append_base_pair(table, key, value, &base);
  }
  return base;
}

// Describes the keys at a revision (0: the newest), with their values, versions, leases and TTLs.
inline std::string describe_keys(kv::View& view, const std::string& prefix = {},
                                 uint64_t revision = 0) {
  std::string text;
  kv::DigestQuery query{revision, prefix};
  do {
    const kv::DataPage page = kv::serve_query(view, query).value();
    text += page.data;
    query.start = page.next;
  } while (!query.start.empty());
  return text;
}

// Describes the leases, users, roles, service keys, namespaces and stored results.
inline std::string describe_records(kv::View& view) {
  std::string text;
  const Status scanned = view.scan({kv::kTableSystem, {}, {}}, [&text](Bytes key, Bytes value) {
    if (key.starts_with(kv::kLeasePrefix)) {
      const uint64_t id = kv::parse_lease_key(key).value();
      const kv::LeaseRecord lease = kv::decode_lease(value).value();
      // Each store chooses the ids of its private leases.
      text += kv::is_private_lease(id)
                  ? "ttl\n"
                  : fmt::format("lease {} {} {} {}\n", id, lease.ttl_ms, lease.ending, lease.owner);
    } else if (key.starts_with(kv::kRequestPrefix)) {
      kv::RequestRecord request = kv::decode_request(value).value();
      request.time_ms = 0;
      text += kv::encode_request(request);
    } else if (key.starts_with(kv::kNamespacePrefix) || key == kv::kDroppedRequestsKey ||
               (key.starts_with(kv::auth::kPrefix) && key != kv::auth::kSettingsKey)) {
      text.append(key).append(value);
    }
    return true;
  });
  KVS_ASSERT(scanned.ok());
  return text;
}

}  // namespace kvstore::test
