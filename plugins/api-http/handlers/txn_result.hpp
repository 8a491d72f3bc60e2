// Formats the operation results of transactions and batches as JSON.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "api/concurrency_limit.hpp"
#include "handlers/txn_document.hpp"

namespace kvstore::http {

// Limits the value bytes of a response. A value that does not fit is omitted.
using ValueBudget = api::ConcurrencyLimit;

// Appends the JSON members for result.ops[index] without braces, for example
// `"op":"put","mod_revision":7,"prev":...`. Adds `"omitted":true` if a replay lacks the items.
void append_op_result(const OpSpec& op, const kvs_result& result, size_t index, ValueBudget* budget,
                      std::string* out);

// Appends `"<field>":{...}` for an item that was read.
void append_item_field(const char* field, const kvs_item& item, bool with_value,
                       ValueBudget* budget, std::string* out);

}  // namespace kvstore::http
