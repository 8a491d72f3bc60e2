// The decoded records of a store's own rules, or of its directory.  Copies share the records.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "kv/auth/records.hpp"
#include "kv/range.hpp"

namespace kvstore::kv::auth {

// A role with its permissions merged into sorted, disjoint intervals for each kind of access.
struct MergedRole : Role {
  explicit MergedRole(Role role);
  std::vector<KeyInterval> intervals[3];  // kRead, kWrite, kGrant
};

template <typename T>
using ByName = std::map<std::string, std::shared_ptr<const T>, std::less<>>;
using ServiceKeys = std::map<uint64_t, std::shared_ptr<const ServiceKey>>;

struct RecordSet {
  // These take the keys below kPrefix, except kSettingsKey.  CORRUPT for a malformed record, and
  // for the deletion of a missing one.
  Status put(Bytes key, Bytes value);
  Status erase(Bytes key);

  ByName<User> users;
  ByName<MergedRole> roles;
  ServiceKeys service_keys;
  ByName<Grant> grants;
};

// Returns null if the map has no such record.
template <typename Map, typename Key>
auto find_pointer(const Map& map, const Key& key) {
  const auto found = map.find(key);
  return found == map.end() ? nullptr : std::to_address(found->second);
}

inline bool ends_later(const KeyInterval& a, const KeyInterval& b) {
  return !b.upper.empty() && (a.upper.empty() || a.upper > b.upper);
}

}  // namespace kvstore::kv::auth
