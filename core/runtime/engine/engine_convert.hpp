// Conversions between the C structs of the API and the types of the state machine.
#pragma once

#include <string>
#include <vector>

#include <kvstore/abi/api.h>

#include "base/function_ref.hpp"
#include "base/status.hpp"
#include "kv/auth/rules.hpp"
#include "kv/read/reader.hpp"
#include "kv/types.hpp"
#include "kv/watch/change_reader.hpp"
#include "plugin/extensible.hpp"
#include "plugin/slice.hpp"
#include "runtime/engine_limits.hpp"

namespace kvstore::node::runtime {

// Returns a copy of the current size, or INVALID. `name` is the type, for the message.
template <typename T>
Result<T> struct_from_abi(const T* s, const char* name) {
  if (plugin::has_size(s)) return plugin::full_copy(s);
  return invalid(std::string(name) + (s == nullptr ? " is NULL" : ".struct_size is not set"));
}

// Returns UNSUPPORTED for the bits of `flags` that are not in `known`. `field` is for the message.
Status unknown_flags(const char* field, uint32_t flags, uint32_t known);
Status unknown_value(const char* field, uint32_t value);

// The checks of every function that takes a kvs_call; see "Calls" in VERBS.md.
Result<kvs_call> call_from_abi(const kvs_call* call);
// The same for functions that a plugin may call for itself. NULL becomes a call with no members
// set.
Result<kvs_call> optional_call_from_abi(const kvs_call* call);

// Sets the upload id and size of an operation.
using AttachUpload = FunctionRef<Status(kvs_upload* upload, kv::Op* op)>;

// Returns INVALID or UNSUPPORTED, naming the field, if the limits or the data model are violated.
// `txn` must have the current size.
// Calls `attach` for each operation with an upload, in the order of kv::for_each_op().
Result<kv::Txn> txn_from_abi(const kvs_txn& txn, const EngineLimits& limits, AttachUpload attach);
// A stored key may exceed the configured limit, which can be lowered, and which neither a restore
// nor a mirror applies.  It must remain possible to read and delete it.
Result<kv::Range> range_from_abi(const kvs_range& range, uint64_t key_bytes_max = kv::kKeyBytesMax);

// The arrays of a kvs_result, borrowed from a CommandResult that must outlive it.
class ResultArrays {
 public:
  explicit ResultArrays(const kv::CommandResult& result);
  const kvs_op_result* ops() const { return ops_.data(); }
  uint32_t count() const { return static_cast<uint32_t>(ops_.size()); }

 private:
  std::vector<kvs_item> items_;
  std::vector<kvs_op_result> ops_;
};

// Converts a kv::Item or kv::ItemView. The result borrows its key and value.
template <typename Item>
kvs_item item_to_abi(const Item& item) {
  kvs_item out{};
  out.key = plugin::to_slice(item.key);
  out.value = plugin::to_slice(item.value);
  out.create_revision = item.create_revision;
  out.mod_revision = item.mod_revision;
  out.version = item.version;
  out.lease = item.lease;
  out.ttl_ms = item.ttl_ms;
  out.value_bytes = item.value_bytes;
  return out;
}

// Sets all but `prev` and `origin`.
kvs_event event_to_abi(const kv::ChangeView& change);
// The name borrows from `rules`.
kvs_origin origin_to_abi(const kv::Origin& origin, const kv::auth::Rules& rules);

}  // namespace kvstore::node::runtime
