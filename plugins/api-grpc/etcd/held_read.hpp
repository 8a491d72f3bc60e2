// A read whose reader stays open while the client receives a response.
#pragma once

#include <functional>

#include "rpc/engine.hpp"

namespace kvstore::grpc::etcd {

// Only a limited number of responses keep their reader, with a share for each credential.  Each
// step of a further one opens a new reader, so slow clients leave readers for the others.
class HeldRead {
 public:
  HeldRead(Call& call, const kvs_read_options& options, ReadCost cost)
      : call_(call), read_(call, options, cost) {}
  HeldRead(const HeldRead&) = delete;
  ~HeldRead() { release(); }

  // Runs `fn` on the work pool.  It returns false if the reader is no longer needed.
  Task<> step(std::function<bool(const Reader&)> fn);
  // [work pool] Takes over an open reader, if the limit allows it.
  void adopt(Reader* reader);
  void release();

 private:
  bool take_slot();

  Call& call_;
  api::LongRead read_;
  api::Permit slot_;
};

// Waits until the next piece can be sent.  Calls `release` if the client pauses for long.  Unlike
// Call::writable(), it continues in the grace period of a shutdown.
Task<> await_client(Call& call, std::function<void()> release);

}  // namespace kvstore::grpc::etcd
