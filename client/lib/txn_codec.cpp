#include "txn_codec.hpp"

#include <array>

#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/json.hpp>

#include "codec.hpp"
#include "percent.hpp"
#include "response.hpp"

namespace kvstore::client {
namespace {

// The names of Compare::Target, Compare::Op and Operation::Kind, in the order of their values.
constexpr std::array kTargetNames{"value",   "mod_revision", "create_revision",
                                  "version", "lease",        "exists"};
constexpr std::array kCompareOpNames{"=", "!=", "<", ">"};
constexpr std::array kOperationNames{"put", "delete", "get", "range"};

// Keys may contain any bytes, so they are always sent as base64.
void set_bytes(Json& object, const std::string& name, const std::string& bytes) {
  object[name + "_base64"] = sdk::base64_encode(bytes);
}

void set_range(Json& object, const KeyRange& range) {
  switch (range.kind) {
    case KeyRange::Kind::kKey:
      set_bytes(object, "key", range.key);
      break;
    case KeyRange::Kind::kPrefix:
      set_bytes(object, "prefix", range.key);
      break;
    case KeyRange::Kind::kBetween:
      set_bytes(object, "start", range.key);
      if (!range.end.empty()) set_bytes(object, "end", range.end);
      break;
    case KeyRange::Kind::kAll:
      object["all"] = true;
      break;
  }
}

Json compare_document(const Compare& compare) {
  Json out = {{"target", kTargetNames.at(static_cast<size_t>(compare.target))},
              {"op", kCompareOpNames.at(static_cast<size_t>(compare.op))}};
  set_range(out, compare.range);
  if (compare.target == Compare::Target::kValue) {
    out["value"] = sdk::base64_encode(compare.value);
  } else if (compare.target == Compare::Target::kExists) {
    out["value"] = compare.exists;
  } else {
    out["value"] = compare.number;
  }
  return out;
}

Json operation_document(const Operation& operation, bool with_condition) {
  Json out = {{"op", kOperationNames.at(static_cast<size_t>(operation.kind))}};
  set_range(out, operation.range);
  if (operation.kind == Operation::Kind::kPut) out["value"] = sdk::base64_encode(operation.value);
  if (operation.lifetime.lease != 0) out["lease"] = operation.lifetime.lease;
  if (operation.lifetime.ttl.count() != 0) {
    out["ttl"] = std::to_string(operation.lifetime.ttl.count()) + "ms";
  }
  if (operation.prev) out["prev"] = true;
  if (operation.keys_only) out["keys_only"] = true;
  if (operation.count_only) out["count_only"] = true;
  if (operation.reverse) out["reverse"] = true;
  if (operation.limit != 0) out["limit"] = operation.limit;
  if (!with_condition) return out;
  if (operation.condition.mod_revision) {
    out["if_mod_revision"] = *operation.condition.mod_revision;
  }
  if (operation.condition.absent) out["if_absent"] = true;
  return out;
}

Json operations_document(const std::vector<Operation>& operations, bool with_condition) {
  Json out = Json::array();
  for (const Operation& operation : operations) {
    out.push_back(operation_document(operation, with_condition));
  }
  return out;
}

// Items under `name`: a list, one object, or null.
bool add_items(const Json& object, const char* name, OperationResult* out) {
  const Json* field = find_field(object, name);
  if (field == nullptr || field->is_null()) return true;
  if (field->is_array()) return read_array(object, name, item_of, &out->items);
  auto item = item_of(*field);
  if (item) out->items.push_back(std::move(*item));
  return item.has_value();
}

std::optional<OperationResult> operation_result(const Json& object) {
  if (!object.is_object()) return std::nullopt;
  OperationResult out;
  for (const char* name : {"item", "items", "prev"}) {
    if (!add_items(object, name, &out)) return std::nullopt;
  }
  const std::string op = get_string(object, "op");
  out.mod_revision = get_number(object, "mod_revision");
  out.replayed = get_bool(object, "replayed");
  out.more = get_bool(object, "more");
  out.omitted = get_bool(object, "omitted");
  out.count = op == "delete" ? get_number(object, "deleted") : get_number(object, "count");
  if (op == "get") out.count = out.omitted ? 1 : out.items.size();
  if (const Json* error = find_object(object, "error")) {
    out.error = error_of(*error, static_cast<int>(get_number(object, "status")), op != "get");
    out.error->current_revision = get_number(object, "current_revision");
  }
  return out;
}

}  // namespace

Json txn_document(const Txn& txn) {
  Json out = {{"then", operations_document(txn.then_ops, false)},
              {"else", operations_document(txn.else_ops, false)}};
  Json& compares = out["compares"] = Json::array();
  for (const Compare& compare : txn.compares) compares.push_back(compare_document(compare));
  return out;
}

Json batch_document(const std::vector<Operation>& operations) {
  return {{"operations", operations_document(operations, true)}};
}

bool txn_writes(std::string_view text) {
  const Json document = sdk::parse_json<Json>(text);
  if (!document.is_object()) return true;
  for (const char* branch : {"then", "else"}) {
    for (const Json& operation : get_array(document, branch)) {
      const std::string op = get_string(operation, "op");
      if (op != "get" && op != "range") return true;
    }
  }
  return false;
}

std::string range_query(const KeyRange& range) {
  switch (range.kind) {
    case KeyRange::Kind::kKey:
      return "start=" + percent_encode(range.key) + "&end=" + percent_encode(range.key + '\0');
    case KeyRange::Kind::kPrefix:
      return "prefix=" + percent_encode(range.key);
    case KeyRange::Kind::kBetween:
      return "start=" + percent_encode(range.key) + "&end=" + percent_encode(range.end);
    case KeyRange::Kind::kAll:
      break;
  }
  return "all=true";
}

std::optional<TxnResult> parse_txn_result(const std::string& text) {
  const auto document = parse_object(text);
  TxnResult out;
  if (!document || !read_array(*document, "results", operation_result, &out.results))
    return std::nullopt;
  out.succeeded = get_bool(*document, "succeeded");
  out.revision = get_number(*document, "revision");
  out.json = text;
  return out;
}

std::optional<BatchResult> parse_batch_result(const std::string& text) {
  const auto document = parse_object(text);
  BatchResult out;
  if (!document || !read_array(*document, "results", operation_result, &out.results))
    return std::nullopt;
  for (const OperationResult& result : out.results) out.failed += result.error ? 1 : 0;
  out.revision = get_number(*document, "revision");
  out.json = text;
  return out;
}

}  // namespace kvstore::client
