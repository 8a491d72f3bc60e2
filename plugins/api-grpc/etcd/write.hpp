// Shared code of Put, DeleteRange and Txn: their operations and the items that they return.
#pragma once

#include <vector>

#include <etcd/kv.pb.h>

#include "etcd/late_values.hpp"
#include "etcd/protocol.hpp"

namespace kvstore::grpc::etcd {

// Throws Status if a write exceeds max_request_bytes.
void check_size(const Call& call, const Message& request);

// The operations refer to their requests.
kvs_op to_op(const pb::PutRequest& request);
kvs_op to_op(const pb::DeleteRangeRequest& request);

// Reads a revision once this node has it.  An error says that the write may have taken effect.
Task<> read_after_write(Call& call, uint64_t revision, api::OnReader fn, ReadCost cost);

// Copies the items of a transaction's result, and reads the values that the result omits.
class ReturnedItems {
 public:
  enum class Value : uint8_t { kUnwanted, kMayBeLate, kNeededNow };

  // `late` may be null.
  ReturnedItems(Call& call, LateValues* late) : call_(call), late_(late) {}

  // [any-thread] `out` must stay valid until complete() returns.
  void copy(const kvs_item& item, mvccpb::KeyValue* out, Value value = Value::kMayBeLate);
  bool is_complete() const { return incomplete_.empty(); }
  // `before` is the store's revision before the transaction.  An error says that the write may have
  // taken effect.
  Task<> complete(uint64_t before);

 private:
  struct Incomplete {
    mvccpb::KeyValue* item;
    uint64_t value_bytes;
    bool may_be_late;
  };

  void fill(const Reader& reader, const Incomplete& one);

  Call& call_;
  LateValues* const late_;
  std::vector<Incomplete> incomplete_;
};

}  // namespace kvstore::grpc::etcd
