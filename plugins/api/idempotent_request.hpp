// Idempotency for requests that are split into several transactions, called pieces.
//
// Each piece has its own request id, derived from the Idempotency-Key, the whole request and the
// piece number. The engine executes each id only once.
//
// A piece must have the same contents in every attempt and on every node. Where the contents depend
// on a result from the engine, the log decides. Before a rejected piece is replaced by smaller
// ones, it is cancelled by an empty transaction with the same id. Whichever of the two commits
// first applies to all attempts, because the engine returns CONFLICT for the other.
//
// The Idempotency-Key itself is the id of the request's first transaction. That is either its first
// piece or a claim, an empty transaction that precedes the pieces. It carries the digest of the
// whole request, so a different request with the same key fails with CONFLICT before it has any
// effect.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "api/engine.hpp"
#include "api/request_digest.hpp"

namespace kvstore::api {

class IdempotentRequest {
 public:
  IdempotentRequest(std::string key, const RequestDigest& digest);

  const std::string& key() const { return key_; }
  std::string piece(char kind, uint64_t number, uint64_t part = 0) const {
    return piece_id(key_, digest_, kind, number, part);
  }

  // A placeholder for transactions that do not refer to a single key.
  static constexpr std::string_view kAnyKey{"\0", 1};
  // Adds two compares that are always true and unique to this request. They borrow `of_key`.
  // Pass a key that the transaction already uses to avoid an extra lookup.
  void add_compares(std::string_view of_key, std::vector<kvs_compare>* out) const;

  // Runs an empty transaction with the request id of `caller`.
  Task<> claim(Call& call, kvs_call caller) const;
  // Cancels the piece with the request id of `caller`, so that no attempt executes it in this form.
  // Returns false if another attempt has executed it: submit it again to get the stored result.
  // `is_id_taken` is true if the piece has failed with CONFLICT. Unless its cancellation took the
  // id, a different request did, and this throws CONFLICT too.
  Task<bool> cancel(Call& call, kvs_call caller, bool is_id_taken) const;

 private:
  std::string key_;
  RequestDigest digest_;
};

}  // namespace kvstore::api
