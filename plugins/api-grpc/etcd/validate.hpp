// The checks that etcd makes before it executes a KV request.  They throw Status.
#pragma once

#include <etcd/kv.pb.h>

#include "etcd/protocol.hpp"

namespace kvstore::grpc::etcd {

void validate(const pb::RangeRequest& request);
void validate(const pb::PutRequest& request);
void validate(const pb::DeleteRangeRequest& request);
// `width_max` limits the comparisons and each branch.  A nested transaction may use what its
// parents leave.
void validate(const pb::TxnRequest& request, int width_max);

}  // namespace kvstore::grpc::etcd
