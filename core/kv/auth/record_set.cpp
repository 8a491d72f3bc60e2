#include "kv/auth/record_set.hpp"

#include <algorithm>

#include "base/codec.hpp"

namespace kvstore::kv::auth {
namespace {

std::vector<KeyInterval> merge_intervals(const std::vector<Permission>& permissions, int access) {
  std::vector<KeyInterval> all, merged;
  for (const Permission& p : permissions) {
    if ((p.access & access) != 0) all.emplace_back(p.range);
  }
  std::ranges::sort(all, {}, &KeyInterval::lower);
  for (KeyInterval& next : all) {
    if (next.empty()) continue;
    if (merged.empty() || (!merged.back().upper.empty() && merged.back().upper < next.lower))
      merged.push_back(std::move(next));
    else if (ends_later(next, merged.back()))
      merged.back().upper = std::move(next.upper);
  }
  return merged;
}

template <typename Map, typename Key>
Status erase_record(Map* map, const Key& key) {
  const auto found = map->find(key);
  if (found == map->end()) return corrupt("the record to delete does not exist");
  map->erase(found);
  return Status();
}

template <typename Map, typename Decoded>
Status put_named(Map* map, const Result<Decoded>& record) {
  if (record)
    (*map)[record->name] = std::make_shared<typename Map::mapped_type::element_type>(*record);
  return record.status();
}

}  // namespace

MergedRole::MergedRole(Role role) : Role(std::move(role)) {
  for (int i = 0; i < 3; ++i) intervals[i] = merge_intervals(permissions, 1 << i);
}

Status RecordSet::put(Bytes key, Bytes value) {
  if (key.starts_with(kUserPrefix)) return put_named(&users, decode_user(key, value));
  if (key.starts_with(kRolePrefix)) return put_named(&roles, decode_role(key, value));
  if (key.starts_with(kGrantPrefix)) return put_named(&grants, decode_grant(key, value));
  const Result<ServiceKey> service_key = decode_service_key(key, value);
  if (service_key) service_keys[service_key->id] = std::make_shared<ServiceKey>(*service_key);
  return service_key.status();
}

Status RecordSet::erase(Bytes key) {
  if (key.starts_with(kUserPrefix)) return erase_record(&users, key.substr(kUserPrefix.size()));
  if (key.starts_with(kRolePrefix)) return erase_record(&roles, key.substr(kRolePrefix.size()));
  if (key.starts_with(kGrantPrefix)) return erase_record(&grants, key.substr(kGrantPrefix.size()));
  if (key.starts_with(kServiceKeyPrefix) && key.size() == kServiceKeyPrefix.size() + 8)
    return erase_record(&service_keys, read_be64(key.data() + kServiceKeyPrefix.size()));
  return corrupt("the record to delete is not a user, a role or a service key");
}

}  // namespace kvstore::kv::auth
