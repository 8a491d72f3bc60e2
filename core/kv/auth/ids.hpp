// The three kinds of numbers in Caller::user.  They never overlap.
//
//   below 2^41   a user of this store
//   from 2^61    the subject of an outside issuer's token; it has no record
//   from 2^62    a cluster user in another keyspace: 21 bits for the cluster, and its own number
#pragma once

#include <cstdint>

namespace kvstore::kv::auth {

inline constexpr uint64_t kNumberEnd = uint64_t{1} << 41;
inline constexpr uint64_t kFirstSubjectId = uint64_t{1} << 61;
inline constexpr uint64_t kFirstClusterId = uint64_t{1} << 62;

constexpr bool is_local_id(uint64_t id) {
  return id < kFirstSubjectId;
}
constexpr bool is_cluster_id(uint64_t id) {
  return id >= kFirstClusterId;
}
constexpr bool is_subject_id(uint64_t id) {
  return !is_local_id(id) && !is_cluster_id(id);
}
// Returns the number that a cluster user or a cluster-wide role has in `default`.
constexpr uint64_t number_in_default(uint64_t id) {
  return id % kNumberEnd;
}

}  // namespace kvstore::kv::auth
