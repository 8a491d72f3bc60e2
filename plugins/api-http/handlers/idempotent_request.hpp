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

#include <array>
#include <string>
#include <string_view>

#include <kvstore/abi/api.h>

#include "text/request_digest.hpp"

namespace kvstore::http {

class IdempotentRequest {
 public:
  IdempotentRequest(std::string key, const RequestDigest& digest);

  const std::string& key() const { return key_; }
  std::string piece(char kind, uint64_t number, uint64_t part = 0) const {
    return piece_id(key_, digest_, kind, number, part);
  }

  // A placeholder for transactions that do not refer to a single key.
  static constexpr std::string_view kAnyKey{"\0", 1};
  // Returns two compares that are always true and unique to this request. They borrow `of_key`.
  // Pass a key that the transaction already uses to avoid an extra lookup.
  std::array<kvs_compare, 2> compares(std::string_view of_key) const;

  // An empty transaction that claims the key or cancels a piece. get() points into this object.
  class EmptyTxn {
   public:
    explicit EmptyTxn(const IdempotentRequest& idempotent);
    EmptyTxn(const EmptyTxn&) = delete;
    EmptyTxn& operator=(const EmptyTxn&) = delete;
    const kvs_txn& get() const { return txn_; }

   private:
    std::array<kvs_compare, 2> compares_;
    kvs_txn txn_{};
  };

 private:
  std::string key_;
  RequestDigest digest_;
};

}  // namespace kvstore::http
