// Sends the response to a Range while reading it, so that its size does not affect the memory.
#include <algorithm>
#include <utility>

#include "etcd/kv.hpp"
#include "etcd/range_encoder.hpp"
#include "etcd/validate.hpp"

namespace kvstore::grpc::etcd {
namespace {

// Only the first piece is larger, because a response that fits in it needs no second scan.
constexpr uint64_t kLaterPieceBytesMax = 1 << 20;
// A reader protects its revision from compactions, but keeps the store from reusing space.
constexpr uint64_t kIdleReaderNs = 60'000'000'000;

class RangeSender {
 public:
  RangeSender(Call& call, const pb::RangeRequest& request)
      : call_(call),
        options_(read_options_for(call, request)),
        format_(call.range_format()),
        encoder_(call, request, format_),
        read_(call, options_, ReadCost::kScan) {}
  RangeSender(const RangeSender&) = delete;
  ~RangeSender() {
    call_.charge_piece(0);
    return_slot();
  }

  Task<> run() {
    if (options_.consistency == KVS_READ_STALE) co_await catch_up(call_);
    co_await read_piece(UINT64_MAX);
    count_range(call_);
    uint64_t newest = revision_;
    if (options_.revision != 0) newest = co_await local_revision(call_);
    pb::ResponseHeader header;
    set_header(call_, newest, &header);
    prepend(format_.head(header, piece_.size() + encoder_.rest_bytes()));
    while (true) {
      call_.send_piece(std::exchange(piece_, {}), encoder_.rest_bytes());
      call_.charge_piece(0);
      if (encoder_.rest_bytes() == 0) co_return;
      co_await await_client();
      co_await read_piece(kLaterPieceBytesMax);
    }
  }

 private:
  Task<> read_piece(uint64_t bytes_max) {
    return read_.step(engine_call(call_), [this, bytes_max](Reader& reader) {
      call_.check_active();
      revision_ = reader.revision();
      piece_ = encoder_.next(reader, std::min(call_.piece_bytes(), bytes_max));
      if (piece_.size() < piece_.capacity() / 2) piece_.shrink_to_fit();
      call_.charge_piece(piece_.capacity());
      if (encoder_.rest_bytes() == 0 || !take_slot()) reader = {};
    });
  }

  void prepend(const std::string& head) {
    if (head.size() + piece_.size() <= piece_.capacity()) {
      piece_.insert(0, head);
    } else {
      piece_ = head + piece_;  // insert() would double the capacity
    }
  }

  // Unlike Call::writable(), it continues in the grace period of a shutdown.
  Task<> await_client() {
    uint64_t due_ns = call_.now_ns() + kIdleReaderNs;
    while (!call_.can_send()) {
      co_await call_.sleep(std::min(due_ns, call_.metadata().deadline_ns));
      call_.check_active();
      if (call_.now_ns() < due_ns) continue;
      read_.close_reader();
      return_slot();
      due_ns = net::kNever;
    }
  }

  // Without a slot, each piece opens a new reader.  Slow clients thus leave readers for the others.
  bool take_slot() {
    if (!std::exchange(has_slot_, true) && --call_.context().reader_slots < 0) return_slot();
    return has_slot_;
  }
  void return_slot() {
    if (std::exchange(has_slot_, false)) ++call_.context().reader_slots;
  }

  Call& call_;
  const kvs_read_options options_;
  const RangeFormat& format_;
  RangeEncoder encoder_;
  api::LongRead read_;
  bool has_slot_ = false;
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
    co_await handle_range(call, request, &response);
    co_await call.send_one(response);
  }
}

}  // namespace kvstore::grpc::etcd
