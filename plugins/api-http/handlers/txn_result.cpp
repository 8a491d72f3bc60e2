#include "handlers/txn_result.hpp"

#include <algorithm>

#include "handlers/kv_common.hpp"
#include "text/json_text.hpp"

namespace kvstore::http {
namespace {

void append_budgeted(kvs_item item, bool with_value, ValueBudget* budget, std::string* out) {
  if (with_value && !budget->try_acquire(item.value.len)) item.value = {};
  append_item(item, with_value, out);
}

void append_items(const char* field, const kvs_op_result& result, uint64_t count, bool with_value,
                  ValueBudget* budget, std::string* out) {
  out->append(",\"").append(field).append("\":[");
  for (uint64_t i = 0; i < count; ++i) {
    if (i != 0) out->push_back(',');
    append_budgeted(result.items[i], with_value, budget, out);
  }
  out->push_back(']');
}

// Appends the item of a single-key operation, or null.
void append_single(const char* field, const kvs_op_result& result, bool with_value,
                   ValueBudget* budget, std::string* out) {
  if (result.item_count != 0) {
    out->push_back(',');
    append_item_field(field, result.items[0], with_value, budget, out);
  } else {
    out->append(",\"").append(field).append("\":null");
  }
}

void append_range(const OpSpec& op, const kvs_op_result& result, bool omitted, ValueBudget* budget,
                  std::string* out) {
  if (op.has(KVS_OP_COUNT_ONLY)) {
    append_number(",\"count\":", result.count, out);
    return;
  }
  const uint64_t found = omitted ? result.count : result.item_count;
  const uint64_t count = op.limit == 0 ? found : std::min(found, op.limit);
  if (!omitted) append_items("items", result, count, !op.has(KVS_OP_KEYS_ONLY), budget, out);
  append_number(",\"count\":", count, out);
  out->append(",\"more\":").append(count < found ? "true" : "false");
}

// A shortened replay has either all of its items, without their values, or no items.
bool lacks_items(const kvs_result& result) {
  return result.replayed == KVS_REPLAYED_SHORTENED &&
         std::all_of(result.ops, result.ops + result.op_count,
                     [](const kvs_op_result& op) { return op.item_count == 0; });
}

}  // namespace

void append_item_field(const char* field, const kvs_item& item, bool with_value,
                       ValueBudget* budget, std::string* out) {
  out->append("\"").append(field).append("\":");
  append_budgeted(item, with_value, budget, out);
}

void append_op_result(const OpSpec& op, const kvs_result& whole, size_t index, ValueBudget* budget,
                      std::string* out) {
  const kvs_op_result& result = whole.ops[index];
  const bool with_value = !op.has(KVS_OP_KEYS_ONLY);
  const bool with_items = op.has(KVS_OP_PREV) || (!op.writes() && !op.has(KVS_OP_COUNT_ONLY));
  const bool omitted = with_items && result.count != 0 && lacks_items(whole);
  out->append("\"op\":\"").append(op.type->name).push_back('"');
  switch (op.type->output) {
    case OpType::Output::kModRevision:
      append_number(",\"mod_revision\":", whole.revision, out);
      break;
    case OpType::Output::kDeleted:
      append_number(",\"deleted\":", result.count, out);
      break;
    case OpType::Output::kItem:
      if (!omitted) append_single("item", result, with_value, budget, out);
      break;
    case OpType::Output::kItems:
      append_range(op, result, omitted, budget, out);
      if (op.has(KVS_OP_TOTAL)) append_number(",\"total\":", result.count, out);
      break;
  }
  if (omitted) {
    out->append(",\"omitted\":true");
  } else if (op.has(KVS_OP_PREV) && op.range.is_key()) {
    append_single("prev", result, with_value, budget, out);
  } else if (op.has(KVS_OP_PREV)) {
    append_items("prev", result, result.item_count, with_value, budget, out);
  }
}

}  // namespace kvstore::http
