#include "etcd/validate.hpp"

#include <algorithm>
#include <set>
#include <vector>

namespace kvstore::grpc::etcd {
namespace {

// Bounds the time of the check for duplicate keys.  etcd limits only the size of the request.
constexpr int kTxnNodesMax = 4096;

void require_argument(bool holds, std::string_view text) {
  if (!holds) throw etcd_error(Code::kInvalidArgument, text);
}

void require_key(const std::string& key) {
  require_argument(!key.empty(), "key is not provided");
}

void validate_level(const pb::TxnRequest& txn, int width_max, int* nodes_left) {
  const int width = std::max({txn.compare_size(), txn.success_size(), txn.failure_size()});
  *nodes_left -= txn.compare_size() + txn.success_size() + txn.failure_size();
  require_argument(width <= width_max && *nodes_left >= 0, "too many operations in txn request");
  for (const pb::Compare& compare : txn.compare()) {
    require_key(compare.key());
    require_argument(pb::Compare::CompareResult_IsValid(compare.result()) &&
                         pb::Compare::CompareTarget_IsValid(compare.target()),
                     "invalid compare option");
  }
  for (const auto* branch : {&txn.success(), &txn.failure()}) {
    for (const pb::RequestOp& op : *branch) {
      require_argument(op.request_case() != pb::RequestOp::REQUEST_NOT_SET, "key not found");
      if (op.has_request_range()) validate(op.request_range());
      if (op.has_request_put()) validate(op.request_put());
      if (op.has_request_delete_range()) validate(op.request_delete_range());
      if (op.has_request_txn()) validate_level(op.request_txn(), width_max - width, nodes_left);
    }
  }
}

// The keys that a branch may write.  The constructor refuses a key that is put and written again.
//
// It accepts the same two overlaps as etcd, because clients may rely on them: a delete that has no
// upper bound, and a nested delete that follows the nested put.
class WriteSet {
 public:
  explicit WriteSet(const google::protobuf::RepeatedPtrField<pb::RequestOp>& branch) {
    for (const pb::RequestOp& op : branch) {
      if (op.has_request_delete_range()) deletes_.push_back(&op.request_delete_range());
    }
    for (const pb::RequestOp& op : branch) {
      if (op.has_request_txn()) add_nested(op.request_txn());
    }
    for (const pb::RequestOp& op : branch) {
      if (op.has_request_put()) add_put(op.request_put().key());
    }
  }

 private:
  void add_nested(const pb::TxnRequest& txn) {
    WriteSet success(txn.success()), failure(txn.failure());
    success.puts_.merge(failure.puts_);  // only one of the branches runs
    for (std::string_view key : success.puts_) add_put(key);
    for (const WriteSet* set : {&success, &failure}) {
      deletes_.insert(deletes_.end(), set->deletes_.begin(), set->deletes_.end());
    }
  }
  void add_put(std::string_view key) {
    const auto covers = [key](const pb::DeleteRangeRequest* range) {
      return range->range_end().empty() ? key == range->key()
                                        : range->key() <= key && key < range->range_end();
    };
    require_argument(puts_.insert(key).second && std::ranges::none_of(deletes_, covers),
                     "duplicate key given in txn request");
  }

  std::set<std::string_view> puts_;
  std::vector<const pb::DeleteRangeRequest*> deletes_;
};

}  // namespace

void validate(const pb::RangeRequest& request) {
  require_key(request.key());
  require_argument(pb::RangeRequest::SortOrder_IsValid(request.sort_order()) &&
                       pb::RangeRequest::SortTarget_IsValid(request.sort_target()),
                   "invalid sort option");
}

void validate(const pb::PutRequest& request) {
  require_key(request.key());
  require_argument(!request.ignore_value() || request.value().empty(), "value is provided");
  require_argument(!request.ignore_lease() || request.lease() == 0, "lease is provided");
}

void validate(const pb::DeleteRangeRequest& request) {
  require_key(request.key());
}

void validate(const pb::TxnRequest& request, int width_max) {
  int nodes_left = std::max(kTxnNodesMax, 3 * width_max);
  validate_level(request, width_max, &nodes_left);
  const WriteSet success(request.success()), failure(request.failure());
}

}  // namespace kvstore::grpc::etcd
