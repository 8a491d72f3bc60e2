#include "handlers/idempotent_request.hpp"

#include "handlers/kv_common.hpp"

namespace kvstore::http {
namespace {

// Greater than any revision.
constexpr uint64_t kNeverReached = uint64_t{1} << 63;

}  // namespace

IdempotentRequest::IdempotentRequest(std::string key, const RequestDigest& digest)
    : key_(std::move(key)), digest_(digest) {}

std::array<kvs_compare, 2> IdempotentRequest::compares(std::string_view of_key) const {
  kvs_compare compare{};
  compare.target = KVS_CMP_MOD_REVISION;
  compare.op = KVS_CMP_NE;
  compare.range = one_key(of_key);
  std::array<kvs_compare, 2> out{compare, compare};
  out[0].number = digest_.low | kNeverReached;
  out[1].number = digest_.high | kNeverReached;
  return out;
}

IdempotentRequest::EmptyTxn::EmptyTxn(const IdempotentRequest& idempotent)
    : compares_(idempotent.compares(kAnyKey)) {
  txn_.struct_size = sizeof txn_;
  txn_.compares = compares_.data();
  txn_.compare_count = static_cast<uint32_t>(compares_.size());
}

}  // namespace kvstore::http
