// kvs_engine.history, apart from its reader and its access check.
#pragma once

#include <kvstore/abi/api.h>

#include "kv/auth/rules.hpp"
#include "kv/watch/history_reader.hpp"
#include "runtime/engine_limits.hpp"

namespace kvstore::node::runtime {

class HistoryCall {
 public:
  struct Output {
    kvs_event_sink sink;
    void* context;
    kvs_slice_sink cursor;
    uint64_t* oldest;
  };

  // Returns INVALID or UNSUPPORTED, naming the member.
  static Result<HistoryCall> from_abi(const kvs_history_options* given, const EngineLimits& limits);

  const kv::Range& range() const { return query_.range; }
  // Delivers the changes up to `revision`, and returns the status of the sinks.  The rules must be
  // at least as new as the view.
  Result<kvs_status> run(kv::View& view, uint64_t revision, const kv::auth::Rules& rules,
                         const Output& output);
  // The number and the size of the events that run() has delivered.
  uint64_t events() const { return events_; }
  uint64_t bytes() const { return bytes_; }

 private:
  kvs_history_options options_{};
  kv::HistoryQuery query_;
  uint64_t events_ = 0, bytes_ = 0;
};

}  // namespace kvstore::node::runtime
