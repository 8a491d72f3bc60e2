#include "api/idempotent_request.hpp"

namespace kvstore::api {
namespace {

// Greater than any revision.
constexpr uint64_t kNeverReached = uint64_t{1} << 63;

}  // namespace

IdempotentRequest::IdempotentRequest(std::string key, const RequestDigest& digest)
    : key_(std::move(key)), digest_(digest) {}

void IdempotentRequest::add_compares(std::string_view of_key, std::vector<kvs_compare>* out) const {
  for (const uint64_t half : {digest_.low, digest_.high}) {
    out->push_back(
        sdk::key_compare(of_key, KVS_CMP_MOD_REVISION, KVS_CMP_NE, half | kNeverReached));
  }
}

Task<> IdempotentRequest::claim(Call& call, kvs_call caller) const {
  std::vector<kvs_compare> compares;
  add_compares(kAnyKey, &compares);
  const kvs_txn empty = sdk::make_txn(compares, {});
  co_await transact(call, caller, empty, nullptr);
}

Task<bool> IdempotentRequest::cancel(Call& call, kvs_call caller, bool is_id_taken) const {
  try {
    co_await claim(call, caller);
  } catch (const EngineError& error) {
    if (error.status != KVS_E_CONFLICT || is_id_taken) throw;
    co_return false;
  }
  co_return true;
}

}  // namespace kvstore::api
