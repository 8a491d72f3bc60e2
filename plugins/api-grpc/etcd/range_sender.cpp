// Sends the response to a Range while reading it, so that its size does not affect the memory.
#include <algorithm>
#include <utility>

#include "etcd/held_read.hpp"
#include "etcd/kv.hpp"
#include "etcd/late_values.hpp"
#include "etcd/range_encoder.hpp"
#include "etcd/validate.hpp"

namespace kvstore::grpc::etcd {
namespace {

// Only the first piece is larger, because a response that fits in it needs no second scan.
constexpr uint64_t kLaterPieceBytesMax = 1 << 20;

class RangeSender {
 public:
  RangeSender(Call& call, const pb::RangeRequest& request)
      : call_(call),
        options_(read_options_for(call, request)),
        format_(call.range_format()),
        encoder_(call, request, format_),
        read_(call, options_, ReadCost::kScan) {}
  RangeSender(const RangeSender&) = delete;
  ~RangeSender() { call_.charge_piece(0); }

  Task<> run() {
    if (options_.consistency == KVS_READ_STALE) co_await catch_up(call_);
    co_await read_piece(UINT64_MAX);
    count_range(call_);
    uint64_t newest = revision_;
    if (options_.revision != 0) newest = co_await local_revision(call_);
    pb::ResponseHeader header;
    set_header(call_, newest, &header);
    std::string head = format_.head(header, piece_.size() + encoder_.rest_bytes());
    const auto release = [this] { read_.release(); };
    while (true) {
      call_.send_piece(std::exchange(head, {}), std::exchange(piece_, {}), encoder_.rest_bytes());
      call_.charge_piece(0);
      if (encoder_.rest_bytes() == 0) co_return;
      co_await await_client(call_, release);
      co_await read_piece(kLaterPieceBytesMax);
    }
  }

 private:
  Task<> read_piece(uint64_t bytes_max) {
    return read_.step([this, bytes_max](const Reader& reader) {
      revision_ = reader.revision();
      piece_ = encoder_.next(reader, std::min(call_.piece_bytes(), bytes_max));
      if (piece_.size() < piece_.capacity() / 2) piece_.shrink_to_fit();
      call_.charge_piece(piece_.capacity());
      return encoder_.rest_bytes() != 0;
    });
  }

  Call& call_;
  const kvs_read_options options_;
  const RangeFormat& format_;
  RangeEncoder encoder_;
  HeldRead read_;
  uint64_t revision_ = 0;
  std::string piece_;
};

}  // namespace

Task<> serve_range(Call& call) {
  pb::RangeRequest request;
  co_await call.receive_one(&request);
  if (lists_in_key_order(request)) {
    validate(request);
    RangeSender sender(call, request);
    co_await sender.run();
  } else {
    pb::RangeResponse response;
    LateValues late(call);
    co_await handle_range(call, request, &response, &late);
    co_await late.send(&response);
  }
}

}  // namespace kvstore::grpc::etcd
