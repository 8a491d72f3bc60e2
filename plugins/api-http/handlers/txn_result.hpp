// Formats the operation results of transactions and batches as JSON.
#pragma once

#include <atomic>
#include <cstdint>
#include <string>
#include <string_view>

#include "handlers/txn_document.hpp"

namespace kvstore::http {

// The number of value bytes that a response may still include. [any-thread]
class ValueBudget {
 public:
  explicit ValueBudget(uint64_t bytes) : left_(bytes) {}
  // Reserves `bytes`. Returns false if they do not fit; the caller then omits the value.
  bool take(uint64_t bytes);

 private:
  std::atomic<uint64_t> left_;
};

// Appends the JSON members for result.ops[index] without braces, for example
// `"op":"put","mod_revision":7,"prev":...`. Adds `"omitted":true` if a replay lacks the items.
void append_op_result(const OpSpec& op, const kvs_result& result, size_t index, ValueBudget* budget,
                      std::string* out);

// Appends `"<field>":{...}` for an item that was read.
void append_item_field(const char* field, const kvs_item& item, bool with_value,
                       ValueBudget* budget, std::string* out);

}  // namespace kvstore::http
