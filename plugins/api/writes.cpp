#include "api/writes.hpp"

#include <algorithm>
#include <utility>

#include <kvstore/sdk/text/base64.hpp>

namespace kvstore::api {

// ---- Conditions

void KeyTxn::require(uint32_t target, uint32_t relation, uint64_t number) {
  compares_.push_back(sdk::key_compare(sdk::view(op().range.key), target, relation, number));
}

void KeyTxn::require_revision(uint64_t mod_revision) {
  require_present();  // otherwise revision 0 would match a missing key
  require(KVS_CMP_MOD_REVISION, KVS_CMP_EQ, mod_revision);
}

kvs_txn KeyTxn::get() const {
  return sdk::make_txn(compares_, std::span(ops_).first(reads_back_ ? 2 : 1),
                       std::span(ops_).last(compares_.empty() ? 0 : 1));
}

ApiError failed_condition(const kvs_result& result, size_t index) {
  const bool exists = index < result.op_count && result.ops[index].item_count != 0;
  const uint64_t revision = exists ? result.ops[index].items[0].mod_revision : 0;
  ApiError error(
      412, "precondition_failed",
      exists ? "the key is at mod_revision " + std::to_string(revision) : "the key does not exist");
  error.current_revision = revision;
  error.revision = result.revision;
  error.term = result.at.term;
  error.replayed = result.replayed;
  return error;
}

void check_op_count(const kvs_result& result, size_t count) {
  if (result.op_count == count) return;
  throw error_from_status(KVS_E_INTERNAL, "the transaction has " + std::to_string(result.op_count) +
                                              " results for " + std::to_string(count) +
                                              " operations");
}

// ---- Large values

// Asks before the value is replicated.  The write itself reports any problem but a refusal.
Task<> ValueWriter::open() {
  const std::string request = std::string(R"({"access":["write")") + (reads_ ? R"(,"read")" : "") +
                              R"(],"key_base64":")" + sdk::base64_encode(key_) + "\"}";
  try {
    // The first part of an anonymous client is refused.
    if (has_identity(caller_)) co_await control(call_, caller_, "auth.check", request, nullptr);
  } catch (const EngineError& error) {
    if (error.is_access_error()) throw;
  }
  upload_ = call_.scheduler().context().engine.upload(
      call_.is_exempt() ? exempted(caller_) : caller_, total_bytes_);
}

// A full part is held until more data arrives, so that the choice between an upload and an inline
// value depends only on the value's size.
Task<> ValueWriter::append(std::string_view bytes, bool is_last) {
  constexpr size_t kPartBytes = sdk::kInlineValueBytesMax;
  if (is_last && upload_ == nullptr && part_.size() + bytes.size() <= kPartBytes) {
    whole_ = part_.empty() ? bytes : std::string_view(part_.append(bytes));
    co_return;
  }
  while (true) {
    const std::string_view taken = bytes.substr(0, kPartBytes - part_.size());
    part_.append(taken);
    bytes.remove_prefix(taken.size());
    if (bytes.empty() && (!is_last || part_.empty())) co_return;
    if (upload_ == nullptr) co_await open();
    co_await upload_part(call_, upload_, part_);
    part_.clear();
  }
}

void ValueWriter::attach(kvs_op* put) const {
  put->value = sdk::slice(whole_);
  put->upload = upload_.get();
}

// ---- Large ranges

Task<bool> RangeDelete::step(Call& call, kvs_call caller, OnResult on_result) {
  constexpr uint64_t kDivisor = 8;
  // NOLINTNEXTLINE(clang-analyzer-deadcode.DeadStores): it does not follow the path through catch
  const uint64_t first_limit = op_.limit;
  // A second round finds a size that a concurrent attempt committed during the first.
  bool may_restart = idempotent_ == nullptr && caller.request_id.len != 0;
  uint64_t deleted = 0;
  const auto take = [&](const kvs_result& result) {
    if (result.op_count != 1)
      throw EngineError(KVS_E_INTERNAL, "the delete completed without a result");
    deleted = result.ops[0].count;
    on_result(result);
  };
  std::string id;
  std::vector<kvs_compare> compares;
  if (idempotent_ != nullptr) idempotent_->add_compares(IdempotentRequest::kAnyKey, &compares);
  while (true) {
    if (caller.deadline_ns != 0 && call.now_ns() >= caller.deadline_ns) {
      throw EngineError(KVS_E_TIMEOUT, "the request timed out");
    }
    if (idempotent_ != nullptr) {
      id = number_ + shrunk_ == 0 ? idempotent_->key() : idempotent_->piece('d', number_, shrunk_);
      caller.request_id = sdk::slice(id);
    }
    bool is_id_taken = false;
    try {
      const kvs_txn txn = sdk::make_txn(compares, {&op_, 1});
      co_await transact(call, caller, txn, std::ref(take));
      ++number_;
      co_return op_.limit != 0 && deleted == op_.limit;
    } catch (const EngineError& error) {
      is_id_taken = error.has_request_id && error.status == KVS_E_CONFLICT;
      if (is_atomic_ || (!is_id_taken && error.status != KVS_E_INVALID)) throw;
      if (op_.limit == 1 && !std::exchange(may_restart, false)) throw;
    }
    if (idempotent_ != nullptr) {
      const bool is_cancelled = co_await idempotent_->cancel(call, caller, is_id_taken);
      if (!is_cancelled) continue;
    }
    op_.limit = op_.limit == 0   ? kChangedKeysMax
                : op_.limit == 1 ? first_limit
                                 : std::max<uint64_t>(op_.limit / kDivisor, 1);
    // Values that are read afterwards do not count against the limit on results.
    if ((op_.flags & KVS_OP_PREV) != 0) op_.flags |= KVS_OP_KEYS_ONLY;
    ++shrunk_;
  }
}

}  // namespace kvstore::api
