// Builds a consistent state from what can be read of a damaged one.
#pragma once

#include <cstdint>
#include <string>

#include "base/function_ref.hpp"
#include "kv/repair/damaged_reads.hpp"

namespace kvstore::kv {

// Something that the copy lacks.
struct Loss {
  enum class Kind : uint8_t {
    kKeys,     // user keys: `gap`
    kRecords,  // system records: `name`
    kHistory,  // the changes up to `revision`; all keys keep their current values
  };
  Kind kind = Kind::kKeys;
  Gap gap = {};
  const char* name = "";
  uint64_t revision = 0;

  // Quotes the keys, and escapes what is not printable.
  std::string describe() const;
};

// Passes the pairs of the copy to `sink`, in no particular order.  An error of `sink` or `on_loss`
// ends it.  The copy of an intact state is equal to it.
//
// A lost key takes the whole history with it, because changes refer to the current versions.
// Damage in the history takes all older changes.
Status copy_intact(View& view, const PairSink& sink, FunctionRef<Status(const Loss&)> on_loss);

// Returns `key` in quotes, with \xNN for each byte that is not printable ASCII.
std::string quote_key(Bytes key);

}  // namespace kvstore::kv
