// Encodes the requests of etcd's API.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kvstore::bench {

enum class Method { kPut, kRange, kTxn, kCompact, kWatch, kLeaseGrant };

struct Request {
  Method method;
  std::string message;
};

using Batch = std::vector<std::pair<std::string, std::string_view>>;
// Returns the number of values for one Batch.
uint64_t batch_size(uint64_t value_bytes);

Request put_request(std::string_view key, std::string_view value);
// A Txn that puts the keys.
Request batch_request(const Batch& batch, uint64_t lease = 0);
// A Txn that changes the key if it has `mod_revision`, and otherwise reads it, as Kubernetes does.
Request update_request(std::string_view key, uint64_t mod_revision, std::string_view value,
                       uint64_t lease = 0);
Request delete_request(std::string_view key, uint64_t mod_revision);
Request get_request(std::string_view key);
// A Range from `first` to the end of the prefix.  Revision 0 is the newest.
Request page_request(std::string_view prefix, std::string_view first, uint64_t limit,
                     uint64_t revision);
Request count_request(std::string_view prefix);
Request compact_request(uint64_t revision);
Request grant_request(uint64_t lease, uint64_t ttl_seconds);
// Watches with prev_kv and progress notifications.  Revision 0 is the next one.
Request watch_request(std::string_view prefix, uint64_t start_revision);
Request progress_request();

}  // namespace kvstore::bench
