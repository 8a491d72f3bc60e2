// Converts the parts of a transaction.  The engine's structures borrow the messages' bytes.
#pragma once

#include "native/service.hpp"

namespace kvstore::grpc::native {

// These three throw the error "invalid".
// Like range_of(), but selects every key only if `all` is set.
kvs_range explicit_range_of(const v1::Range& range);
kvs_compare compare_of(const v1::Compare& compare);
kvs_op op_of(const v1::Operation& operation);

// Copies result.ops[index], which belongs to `op`.
void copy_result(const kvs_op& op, const kvs_result& result, size_t index,
                 v1::OperationResult* out);

}  // namespace kvstore::grpc::native
