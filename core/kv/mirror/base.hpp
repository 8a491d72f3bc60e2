// A base: the whole state of a source, which replaces that of a standby.
#pragma once

#include <cstdint>
#include <string>

#include "base/function_ref.hpp"
#include "kv/auth/rules.hpp"
#include "kv/mirror/steps.hpp"

namespace kvstore::kv {

// A base consists of the pairs of all tables, ordered by table and key.
void append_base_pair(uint32_t table, Bytes key, Bytes value, std::string* out);

// Delivers the parts of a complete upload in order, until the first error.
Status read_upload(View& view, uint64_t id, uint64_t bytes, FunctionRef<Status(Bytes part)> sink);

// The standby at the log entry of an InstallStep.
struct BaseTarget {
  uint64_t term = 0;
  uint64_t index = 0;
  uint64_t log_time_ms = 0;
  const MirrorState& state;
  const auth::Rules& rules;
  Bytes session_secret;
};

// Atomically replaces the content of `store`, and marks the entry as applied.  Sets *refusal and
// changes nothing if the base does not fit.  Returns an error only if the store failed.
Status install_base(Store* store, const BaseTarget& target, const InstallStep& step,
                    Status* refusal);

}  // namespace kvstore::kv
