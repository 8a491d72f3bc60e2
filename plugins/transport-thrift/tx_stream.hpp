// An outgoing bulk stream. It uses a dedicated connection and two-way calls, so the receiver
// controls the rate and only one chunk is buffered.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "channel.hpp"
#include "context.hpp"

namespace kvstore::transport_thrift {

// Concurrency: one thread at a time, except that any thread may call cancel(). After a failure, all
// later calls fail with the same error.
class TxStream {
 public:
  explicit TxStream(Context& context) : context_(context) {}

  // These throw sdk::Error: TIMEOUT, UNREACHABLE, CLOSED after cancel(), or the remote host's
  // error.
  void open(kvs_node_id to, Remote& remote, const kvs_slice& header, uint64_t total_bytes,
            uint32_t timeout_ms);
  void write(const kvs_slice& chunk, uint32_t timeout_ms);
  void finish(uint32_t timeout_ms);
  // Notifies the receiver, if that is possible without a long wait.
  void abort() noexcept;

  // Makes all pending and future calls fail with CLOSED.
  void cancel() { interrupt_.cancel(); }

 private:
  template <typename Fn>
  void guarded(Fn&& fn);
  template <typename Fn>
  void call(const char* what, uint64_t deadline_ns, Fn&& fn);

  Context& context_;
  Interrupt interrupt_;
  std::shared_ptr<Channel> channel_;
  std::string chunk_;
  kvs_status failed_ = KVS_OK;
  std::string failure_;
};

}  // namespace kvstore::transport_thrift
