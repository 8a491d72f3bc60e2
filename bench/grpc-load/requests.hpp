// Encodes the requests of etcd's API.  A key is given by its index, which is also its sort order.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace kvstore::bench {

enum class Method { kPut, kRange, kTxn, kCompact, kWatch };

struct Request {
  Method method;
  std::string message;
};

Request put_request(uint64_t index, std::string_view value);
// A Txn that puts consecutive keys.
Request batch_request(uint64_t first, const std::vector<std::string_view>& values);
// A Txn that puts the key if it has `mod_revision`, and otherwise reads it, as Kubernetes does.
Request update_request(uint64_t index, uint64_t mod_revision, std::string_view value);
Request get_request(uint64_t index);
// A Range from `first` to the end of the keys.  `revision` is 0 for the first page of a list.
Request page_request(uint64_t first, uint64_t limit, uint64_t revision);
Request compact_request(uint64_t revision);
// Watches all keys from now on, with prev_kv.
Request watch_request();

}  // namespace kvstore::bench
