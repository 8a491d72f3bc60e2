#include "tx_stream.hpp"

namespace kvstore::transport_thrift {

namespace {
constexpr uint64_t kAbortNoticeMs = 200;
}

// Runs one call and records its failure. If an earlier call failed, throws that error instead.
template <typename Fn>
void TxStream::guarded(Fn&& fn) {
  if (failed_ != KVS_OK) throw sdk::Error(failed_, failure_);
  try {
    fn();
  } catch (const sdk::Error& e) {
    const sdk::Error why =
        interrupt_.cancelled() ? sdk::Error(KVS_E_CLOSED, "the transport was stopped") : e;
    failed_ = why.code();
    failure_ = why.what();
    throw sdk::Error(why);
  }
}

// Runs fn(client, answer), and throws if the receiver reports a failure.
template <typename Fn>
void TxStream::call(const char* what, uint64_t deadline_ns, Fn&& fn) {
  wire::Answer answer;
  channel_->call(deadline_ns, [&](wire::PeerLinkClient& c) { fn(c, answer); });
  if (answer.status == KVS_OK) return;
  throw sdk::Error(checked_status(answer.status),
                   "the receiver ended the stream (" + std::string(what) + "): " + answer.message);
}

void TxStream::open(kvs_node_id to, Remote& remote, const kvs_slice& header, uint64_t total_bytes,
                    uint32_t timeout_ms) {
  guarded([&] {
    if (header.len > kStreamHeaderBytesMax) {
      throw sdk::Error(KVS_E_INVALID, "the stream's header is larger than 4 KiB");
    }
    uint64_t deadline = context_.deadline_in(timeout_ms);
    channel_ = remote.connect(
        std::chrono::milliseconds(timeout_ms), interrupt_, [&](const sdk::SocketAddress& at) {
          return dial(context_, interrupt_, {to, remote.address().host, at, kStreamKind}, deadline);
        });
    call("open", deadline, [&](auto& c, wire::Answer& answer) {
      c.streamOpen(answer, std::string(sdk::view(header)), static_cast<int64_t>(total_bytes));
    });
  });
}

void TxStream::write(const kvs_slice& chunk, uint32_t timeout_ms) {
  guarded([&] {
    if (chunk.len > context_.settings.chunk_bytes_max()) {
      throw sdk::Error(KVS_E_INVALID, "chunk too large: " + std::to_string(chunk.len) +
                                          " bytes, the limit is " +
                                          std::to_string(context_.settings.chunk_bytes_max()));
    }
    chunk_.assign(sdk::view(chunk));
    call("write", context_.deadline_in(timeout_ms),
         [&](auto& c, wire::Answer& answer) { c.streamChunk(answer, chunk_); });
    context_.counters.bytes_sent += chunk.len;
  });
}

void TxStream::finish(uint32_t timeout_ms) {
  guarded([&] {
    call("finish", context_.deadline_in(timeout_ms),
         [](auto& c, wire::Answer& answer) { c.streamFinish(answer); });
  });
}

void TxStream::abort() noexcept {
  if (channel_ == nullptr || failed_ != KVS_OK) return;
  sdk::guard(nullptr, [&] {
    channel_->call(context_.deadline_in(kAbortNoticeMs),
                   [](wire::PeerLinkClient& c) { c.streamAbort(); });
  });
}

}  // namespace kvstore::transport_thrift
