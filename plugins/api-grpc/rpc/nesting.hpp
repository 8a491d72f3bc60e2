// The limit on nested transactions.  The parsers of both formats must allow that many.
#pragma once

#include <string>

#include "rpc/status.hpp"

namespace kvstore::grpc {

// As in the engine, the outermost transaction does not count.
inline constexpr int kTxnLevelsMax = 128;

inline Status nested_too_deeply() {
  return {Code::kInvalidArgument, "the request is nested too deeply: the limit is " +
                                      std::to_string(kTxnLevelsMax) + " levels of transactions"};
}

}  // namespace kvstore::grpc
