// etcd's RangeStream: the result of Range in pieces, so that neither side holds all of it.
//
// Each piece has its own reader at the same revision. A slow client thus holds no view of the
// state, and gets an error if a compaction passes that revision.
#include <algorithm>

#include "etcd/kv.hpp"
#include "etcd/late_values.hpp"
#include "etcd/leader_guard.hpp"
#include "etcd/range.hpp"
#include "etcd/validate.hpp"

namespace kvstore::grpc::etcd {
namespace {

// The first piece is small, so that the client can begin to decode early.
constexpr uint64_t kFirstPieceItems = 10;

class RangeStream {
 public:
  RangeStream(Call& call, const pb::RangeRequest& request)
      : call_(call),
        op_(to_op(request)),
        limit_(request.limit() > 0 ? static_cast<uint64_t>(request.limit()) : UINT64_MAX),
        rest_(sdk::KeyRange::of(op_.range)) {}

  // [work pool] Returns true for the last piece, which also has the count.
  bool read_piece(const Reader& reader, pb::RangeResponse* piece) {
    const auto take = [&](const kvs_item& item) {
      ++count_;
      call_.reserve_memory(key_value_bytes(item));
      to_key_value(item, piece->add_kvs());
    };
    const uint64_t items = count_ == 0 ? std::min(limit_, kFirstPieceItems) : limit_ - count_;
    const std::string cursor = scan_step(call_, reader, rest_.to_abi(), op_.flags, items, take);
    if (!cursor.empty()) rest_.continue_from(cursor);
    if (!cursor.empty() && count_ < limit_) return false;
    const uint64_t remaining = cursor.empty() ? 0 : reader.count(rest_.to_abi());
    piece->set_more(remaining != 0);
    piece->set_count(static_cast<int64_t>(count_ + remaining));
    return true;
  }

 private:
  Call& call_;
  const kvs_op op_;
  const uint64_t limit_;
  sdk::KeyRange rest_;
  uint64_t count_ = 0;
};

// Other requests get the response of Range in one piece.
bool is_plain_scan(const pb::RangeRequest& request) {
  return lists_in_key_order(request) && request.sort_order() != pb::RangeRequest::DESCEND &&
         !has_filters(request);
}

}  // namespace

Task<> range_stream(Call& call, const pb::RangeRequest& request) {
  validate(request);
  pb::RangeStreamResponse response;
  RequestGuard guard(call);
  if (!is_plain_scan(request)) {
    LateValues late(call);
    Task<> whole =
        guard.await(handle_range(call, request, response.mutable_range_response(), &late));
    co_await whole;
    co_await late.send(&response);
    co_return;
  }
  const kvs_read_options options = read_options_for(call, request);
  if (options.consistency == KVS_READ_STALE) co_await catch_up(call);

  RangeStream stream(call, request);
  uint64_t revision = 0;
  bool is_last = false;
  const auto fill = [&](const Reader& reader) {
    revision = reader.revision();
    is_last = stream.read_piece(reader, response.mutable_range_response());
  };
  Task<> first = guard.await(read(call, options, std::ref(fill), ReadCost::kScan));
  co_await first;
  count_range(call);
  uint64_t newest = revision;
  if (options.revision != 0) newest = co_await local_revision(call);
  while (!is_last) {
    call.send(response);
    response.Clear();
    call.release_memory();
    co_await call.writable();
    co_await read(call, read_options(KVS_READ_STALE, revision), std::ref(fill), ReadCost::kScan);
  }
  set_header(call, newest, response.mutable_range_response()->mutable_header());
  call.send(response);
}

}  // namespace kvstore::grpc::etcd
