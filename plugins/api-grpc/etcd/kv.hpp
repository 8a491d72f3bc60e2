// The handlers of the KV service.  Locks and elections are built on them.
#pragma once

#include <etcd/kv.pb.h>

#include "etcd/protocol.hpp"

namespace kvstore::grpc::etcd {

// If a function gets one, its response may have placeholders.
class LateValues;

// Ignores the option default_consistency.
Task<> range(Call& call, const pb::RangeRequest& request, pb::RangeResponse* response,
             LateValues* late = nullptr);
Task<> put(Call& call, const pb::PutRequest& request, pb::PutResponse* response,
           LateValues* late = nullptr);
Task<> delete_range(Call& call, const pb::DeleteRangeRequest& request,
                    pb::DeleteRangeResponse* response, LateValues* late = nullptr);
Task<> txn(Call& call, const pb::TxnRequest& request, pb::TxnResponse* response,
           LateValues* late = nullptr);

// Unlike range(), these apply the option default_consistency.
kvs_read_options read_options_for(const Call& call, const pb::RangeRequest& request);
// Receives the request, and sends the response in pieces if its order allows that.
Task<> serve_range(Call& call);
Task<> handle_range(Call& call, const pb::RangeRequest& request, pb::RangeResponse* response,
                    LateValues* late = nullptr);
Task<> range_stream(Call& call, const pb::RangeRequest& request);

}  // namespace kvstore::grpc::etcd
