// Serves the ranges of a writing transaction after it has committed.  Unlike in the state machine,
// they then have no limit of their own, and delay no other write.
#pragma once

#include <map>
#include <string_view>
#include <vector>

#include <etcd/kv.pb.h>

#include "etcd/late_values.hpp"
#include "etcd/protocol.hpp"

namespace kvstore::grpc::etcd {

// Pass it the operations that have run, in their order.  It refers to them.
class LateReads {
 public:
  // `before` is at the store's revision before the transaction.
  LateReads(Call& call, const Reader& before, LateValues* late)
      : call_(call), before_(before), late_(late) {}

  void add(const pb::PutRequest& put) { puts_[put.key()] = &put; }
  void add(const pb::DeleteRangeRequest& deletion);
  // Fills everything but the header.
  void read(const pb::RangeRequest& request, pb::RangeResponse* response) const;

 private:
  bool is_deleted(std::string_view key) const;
  void version_after(const pb::PutRequest& put, mvccpb::KeyValue* out) const;

  Call& call_;
  const Reader& before_;
  LateValues* const late_;  // may be null
  std::map<std::string_view, const pb::PutRequest*> puts_;
  std::vector<const pb::DeleteRangeRequest*> deletions_;
};

}  // namespace kvstore::grpc::etcd
