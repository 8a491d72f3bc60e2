#include "handlers/txn_document.hpp"

#include <algorithm>

#include <kvstore/sdk/slice.hpp>
#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/duration.hpp>

#include "handlers/kv_common.hpp"
#include "text/flat_lists.hpp"
#include "text/idempotency_key.hpp"
#include "text/scalar.hpp"

namespace kvstore::http {
namespace {

// The highest value of limits.key_bytes_max.  Only a put is bound by the current limit, because a
// stored key may be from a time when that was higher.
constexpr uint64_t kStoredKeyBytesMax = 64 << 10;

// CONTRIBUTING.md explains how to add an operation.
constexpr OpType kOpTypes[] = {
    {"put", KVS_OP_PUT, Keys::kOne, /*has_value=*/true, OpType::Output::kModRevision},
    {"delete", KVS_OP_DELETE, Keys::kOneOrRange, /*has_value=*/false, OpType::Output::kDeleted},
    {"get", KVS_OP_GET, Keys::kOne, /*has_value=*/false, OpType::Output::kItem},
    {"range", KVS_OP_GET, Keys::kRange, /*has_value=*/false, OpType::Output::kItems},
};

std::optional<std::string> take_base64(FlatObject& object, std::string_view name) {
  const auto text = object.take_string(name);
  if (!text) return std::nullopt;
  auto bytes = sdk::base64_decode(*text);
  if (!bytes) throw object.error(name, "not valid base64");
  return bytes;
}

// Takes the field `name` as text, or the field "<name>_base64" as base64.
std::optional<std::string> take_bytes(FlatObject& object, const std::string& name,
                                      uint64_t bytes_max = kStoredKeyBytesMax) {
  const std::string encoded = name + "_base64";
  if (object.has(name) && object.has(encoded))
    throw object.error(encoded, "cannot be combined with " + name);
  const std::string& field = object.has(encoded) ? encoded : name;
  auto bytes = object.has(encoded) ? take_base64(object, encoded) : object.take_string(name);
  if (bytes && bytes->size() > bytes_max) {
    ApiError error =
        object.error(field, "has " + std::to_string(bytes->size()) + " bytes, the limit is " +
                                std::to_string(bytes_max) +
                                (bytes_max == kStoredKeyBytesMax ? "" : " (max_key_bytes)"));
    error.code = "key_too_large";
    throw error;
  }
  return bytes;
}

RangeSpec bounded(std::optional<std::string> start, std::optional<std::string> end) {
  RangeSpec range;
  range.key = start.value_or("");
  range.end = end.value_or("");
  range.kind = !range.end.empty()   ? uint32_t{KVS_RANGE_UNTIL}
               : !range.key.empty() ? uint32_t{KVS_RANGE_FROM}
                                    : uint32_t{KVS_RANGE_ALL};
  return range;
}

// Returns nullopt if the object specifies no range.
std::optional<RangeSpec> take_range(FlatObject& object) {
  auto prefix = take_bytes(object, "prefix");
  auto start = take_bytes(object, "start");
  auto end = take_bytes(object, "end");
  const auto all = object.take_boolean("all");
  if (all && !*all) throw object.error("all", "must be true, or absent");
  if (prefix && (start || end))
    throw object.error("prefix", "cannot be combined with start and end");
  if (all && (start || end || !prefix.value_or("").empty())) {
    throw object.error("all", "cannot be combined with prefix, start and end");
  }
  if (!prefix && !start && !end && !all) return std::nullopt;
  RangeSpec range = bounded(std::move(start), std::move(end));
  if (prefix && !prefix->empty()) {
    range.kind = KVS_RANGE_PREFIX;
    range.key = std::move(*prefix);
  }
  if (range.kind == KVS_RANGE_ALL && !all) {
    throw bad_request(object.path() + ": selects every key; set \"all\": true to confirm");
  }
  return range;
}

RangeSpec take_keys(FlatObject& object, Keys keys, uint64_t key_bytes_max) {
  std::optional<std::string> key;
  if (keys != Keys::kRange) key = take_bytes(object, "key", key_bytes_max);
  std::optional<RangeSpec> range;
  if (keys != Keys::kOne) range = take_range(object);
  if (key && range) throw object.error("key", "cannot be combined with prefix, start, end and all");
  if (range) return *range;
  RangeSpec out;
  if (key) {
    if (key->empty()) throw object.error("key", "must not be empty");
    out.key = std::move(*key);
  } else if (keys == Keys::kRange) {
    out.kind = KVS_RANGE_ALL;
  } else {
    throw object.error("key", "missing");
  }
  return out;
}

std::optional<std::string> take_value(FlatObject& object) {
  if (object.has("value") && object.has("text"))
    throw object.error("text", "cannot be combined with value");
  const char* field = object.has("text") ? "text" : "value";
  auto value = object.has("text") ? object.take_string("text") : take_base64(object, "value");
  if (value && value->size() > kInlineValueBytesMax) {
    throw ApiError(413, "too_large",
                   object.path() + "." + field + ": has " + std::to_string(value->size()) +
                       " bytes, the limit here is " + std::to_string(kInlineValueBytesMax) +
                       "; use PUT for larger values");
  }
  return value;
}

void take_flag(FlatObject& object, std::string_view name, uint32_t flag, uint32_t* flags) {
  if (object.take_boolean(name).value_or(false)) *flags |= flag;
}

void take_limit(FlatObject& object, const Config& config, OpSpec* op) {
  const auto limit = object.take_unsigned("limit");
  if (!limit) return;
  if (*limit == 0 || *limit > config.max_list_items) {
    throw object.error("limit", "must be 1.." + std::to_string(config.max_list_items));
  }
  if (op->has(KVS_OP_COUNT_ONLY)) throw object.error("limit", "cannot be combined with count_only");
  op->limit = *limit;
}

// Accepts a string such as "30s" or a number of seconds, as queries do.
uint64_t take_ttl_ms(FlatObject& object) {
  if (!object.has("ttl")) return 0;
  const auto text = object.is_string("ttl") ? object.take_string("ttl")
                                            : std::to_string(*object.take_unsigned("ttl"));
  const auto ms = sdk::parse_duration_ms(*text, kTtlMaxMs);
  if (!ms || *ms == 0)
    throw object.error("ttl",
                       "must be a duration such as 250ms, 30s or 5m" + sdk::duration_hint(*text));
  return *ms;
}

// Takes the fields that are specific to a put.
void take_put(FlatObject& object, OpSpec* op) {
  auto value = take_value(object);
  if (op->has(KVS_OP_KEEP_VALUE)) {
    if (value) throw object.error("keep_value", "cannot be combined with value or text");
  } else {
    if (!value) throw object.error("value", "missing");
    op->value = std::move(*value);
  }
  op->ttl_ms = take_ttl_ms(object);
  const auto lease = object.take_unsigned("lease");
  if (lease && (*lease == 0 || *lease > kLeaseIdMax)) {
    throw object.error("lease", "must be an integer in 1.." + std::to_string(kLeaseIdMax));
  }
  op->lease = lease.value_or(0);
  if (op->lease != 0 && op->ttl_ms != 0) throw object.error("ttl", "cannot be combined with lease");
  if (op->has(KVS_OP_KEEP_LEASE) && (op->lease != 0 || op->ttl_ms != 0))
    throw object.error("keep_lease", "cannot be combined with lease or ttl");
}

const OpType* take_op_type(FlatObject& object, bool ranges) {
  const auto name = object.take_string("op");
  if (!name) throw object.error("op", "missing");
  const auto is_allowed = [&](const OpType& type) { return ranges || type.keys != Keys::kRange; };
  if (const OpType* type = find_op_type(*name); type != nullptr && is_allowed(*type)) return type;
  std::string names;
  for (const OpType& type : kOpTypes) {
    if (is_allowed(type)) names.append(names.empty() ? "" : ", ").append(type.name);
  }
  throw object.error("op", "must be " + names.replace(names.rfind(','), 1, " or"));
}

// `ranges` is true for transactions. Batches allow only single keys.
OpSpec take_op(FlatObject& object, bool ranges, const Config& config) {
  OpSpec op;
  op.type = take_op_type(object, ranges);
  op.range = take_keys(object, ranges ? op.type->keys : Keys::kOne,
                       op.type->has_value ? config.max_key_bytes : kStoredKeyBytesMax);
  // Not in a batch, where a missing key would fail all operations that share the log entry.
  if (op.type->has_value && ranges) {
    take_flag(object, "keep_value", KVS_OP_KEEP_VALUE, &op.flags);
    take_flag(object, "keep_lease", KVS_OP_KEEP_LEASE, &op.flags);
  }
  if (op.type->has_value) take_put(object, &op);
  take_flag(object, "keys_only", KVS_OP_KEYS_ONLY, &op.flags);
  if (op.writes()) take_flag(object, "prev", KVS_OP_PREV, &op.flags);
  if (op.type->output == OpType::Output::kItems) {
    take_flag(object, "count_only", KVS_OP_COUNT_ONLY, &op.flags);
    take_flag(object, "reverse", KVS_OP_REVERSE, &op.flags);
    take_flag(object, "total", KVS_OP_TOTAL, &op.flags);
  }
  if (!op.range.is_key()) take_limit(object, config, &op);
  return op;
}

OpSpec txn_op(FlatObject& object, const Config& config) {
  OpSpec op = take_op(object, true, config);
  object.reject_rest(std::string("op ").append(op.type->name));
  return op;
}

struct TargetName {
  const char* name;
  uint32_t target;
};
constexpr TargetName kTargets[] = {{"value", KVS_CMP_VALUE},
                                   {"mod_revision", KVS_CMP_MOD_REVISION},
                                   {"create_revision", KVS_CMP_CREATE_REVISION},
                                   {"version", KVS_CMP_VERSION},
                                   {"lease", KVS_CMP_LEASE}};

struct CompareOpName {
  const char* name;
  uint32_t op;
};
constexpr CompareOpName kCompareOps[] = {
    {"=", KVS_CMP_EQ}, {"!=", KVS_CMP_NE}, {"<", KVS_CMP_LT}, {">", KVS_CMP_GT}};

uint32_t take_compare_op(FlatObject& object) {
  const std::string name = object.take_string("op").value_or("=");
  for (const auto& [known, op] : kCompareOps) {
    if (name == known) return op;
  }
  throw object.error("op", "must be =, !=, < or >");
}

// "exists" is implemented as a version compare, because a missing key has version 0.
void take_exists(FlatObject& object, CompareSpec* compare) {
  const bool wanted = object.take_boolean("value").value_or(true);
  if (compare->op != KVS_CMP_EQ) throw object.error("op", "must be = with target exists");
  if (wanted && !compare->range.is_key()) {
    throw object.error("value", "must be false when target exists is used with a range");
  }
  compare->target = KVS_CMP_VERSION;
  compare->op = wanted ? KVS_CMP_GT : KVS_CMP_EQ;
}

CompareSpec take_compare(FlatObject& object) {
  CompareSpec compare;
  compare.range = take_keys(object, Keys::kOneOrRange, kStoredKeyBytesMax);
  const auto target = object.take_string("target");
  if (!target) throw object.error("target", "missing");
  compare.op = take_compare_op(object);
  if (*target == "exists") {
    take_exists(object, &compare);
    return compare;
  }
  const auto found = std::find_if(std::begin(kTargets), std::end(kTargets),
                                  [&](const TargetName& t) { return *target == t.name; });
  if (found == std::end(kTargets)) {
    throw object.error("target",
                       "must be value, mod_revision, create_revision, version, lease or exists");
  }
  compare.target = found->target;
  if (compare.target == KVS_CMP_VALUE) {
    auto value = take_value(object);
    if (!value) throw object.error("value", "missing");
    compare.value = std::move(*value);
  } else {
    const auto number = object.take_unsigned("value");
    if (!number) throw object.error("value", "missing");
    compare.number = *number;
  }
  return compare;
}

// Rejects two puts of the same key in one branch, because their combined effect is not obvious.
void check_puts(const std::vector<OpSpec>& ops, const char* list) {
  std::vector<std::pair<std::string_view, size_t>> puts;
  for (size_t i = 0; i < ops.size(); ++i) {
    if (ops[i].type->has_value) puts.emplace_back(ops[i].range.key, i);
  }
  std::sort(puts.begin(), puts.end());
  for (size_t i = 1; i < puts.size(); ++i) {
    if (puts[i].first != puts[i - 1].first) continue;
    throw bad_request(std::string(list) + "[" + std::to_string(puts[i].second) +
                      "].key: duplicate put of the same key");
  }
}

BatchOp take_batch_op(FlatObject& object, const Config& config) {
  BatchOp out;
  out.op = take_op(object, false, config);
  if (out.op.writes()) out.if_mod_revision = object.take_unsigned("if_mod_revision");
  if (out.if_mod_revision == uint64_t{0}) {
    throw object.error("if_mod_revision", "must be a positive integer (see if_absent)");
  }
  if (out.op.type->has_value) {
    out.if_absent = object.take_boolean("if_absent").value_or(false);
  }
  if (out.if_absent && out.if_mod_revision) {
    throw object.error("if_absent", "cannot be combined with if_mod_revision");
  }
  object.reject_rest(std::string("op ").append(out.op.type->name));
  return out;
}

// `values` has the raw values that follow the document.
SeparateWrite take_separate_write(FlatObject& object, const Config& config,
                                  std::string_view* values) {
  const auto bytes = object.take_unsigned("value_bytes");
  if (bytes) {
    if (object.has("value") || object.has("text"))
      throw object.error("value_bytes", "cannot be combined with value or text");
    if (*bytes > values->size()) throw object.error("value_bytes", "exceeds the rest of the body");
    object.add("text", {JsonScalar::Kind::kString, std::string(values->substr(0, *bytes))});
    values->remove_prefix(*bytes);
  }
  const auto id = object.take_string("idempotency_key");
  if (id && parse_idempotency_key(*id) != id) {
    throw object.error("idempotency_key",
                       "must be 1 to 128 characters of visible ASCII, without commas and quotes");
  }
  const auto revision = object.take_unsigned("idempotency_revision");
  if (revision == uint64_t{0}) throw object.error("idempotency_revision", "must be 1 or greater");
  SeparateWrite write{take_batch_op(object, config), id.value_or(""), revision.value_or(0)};
  if (!write.op.writes()) throw object.error("op", "must be put or delete");
  if (write.op.flags != 0) throw bad_request(object.path() + ": prev and keys_only need /batch");
  if (write.op.value.size() > config.max_value_bytes)
    throw too_large(object.path() + ".value", config.max_value_bytes, "max_value_bytes");
  return write;
}

}  // namespace

const OpType* find_op_type(std::string_view name) {
  const auto found = std::ranges::find(kOpTypes, name, &OpType::name);
  return found != std::end(kOpTypes) ? found : nullptr;
}

kvs_range RangeSpec::to_abi() const {
  kvs_range out{};
  out.kind = kind;
  out.key = sdk::slice(key);
  out.end = sdk::slice(end);
  return out;
}

kvs_compare CompareSpec::to_abi() const {
  kvs_compare out{};
  out.target = target;
  out.op = op;
  out.range = range.to_abi();
  out.value = sdk::slice(value);
  out.number = number;
  return out;
}

kvs_op OpSpec::to_abi() const {
  kvs_op out{};
  out.kind = type->kind;
  out.flags = flags;
  out.range = range.to_abi();
  out.value = sdk::slice(value);
  out.lease = lease;
  out.ttl_ms = ttl_ms;
  out.limit = limit + (type->output == OpType::Output::kItems && limit != 0 ? 1 : 0);
  return out;
}

TxnDocument parse_txn_document(std::string_view body, const Config& config) {
  TxnDocument out;
  const uint64_t max = config.max_txn_operations;
  parse_flat_lists(
      body,
      {{"compares", max,
        [&](FlatObject object) {
          out.compares.push_back(take_compare(object));
          object.reject_rest("a compare with this target");
        }},
       {"then", max, [&](FlatObject object) { out.then_ops.push_back(txn_op(object, config)); }},
       {"else", max, [&](FlatObject object) { out.else_ops.push_back(txn_op(object, config)); }}});
  if (out.then_ops.empty() && out.else_ops.empty()) {
    throw bad_request("then: at least one operation is required in then or else");
  }
  check_puts(out.then_ops, "then");
  check_puts(out.else_ops, "else");
  return out;
}

std::vector<BatchOp> parse_batch_document(std::string_view body, const Config& config) {
  std::vector<BatchOp> out;
  parse_flat_lists(body, {{"operations", config.max_batch_operations, [&](FlatObject object) {
                             out.push_back(take_batch_op(object, config));
                           }}});
  if (out.empty()) throw bad_request("operations: at least one is required");
  return out;
}

std::vector<SeparateWrite> parse_writes_document(std::string_view body, bool has_raw_values,
                                                 const Config& config) {
  std::vector<SeparateWrite> out;
  const size_t end = has_raw_values ? std::min(body.find('\n'), body.size()) : body.size();
  std::string_view values = body.substr(std::min(end + 1, body.size()));
  const auto add = [&](FlatObject object) {
    out.push_back(take_separate_write(object, config, &values));
  };
  parse_flat_lists(body.substr(0, end), {{"operations", kSeparateWritesMax, add}});
  if (!values.empty()) throw bad_request("the body continues after the last value");
  if (out.empty()) throw bad_request("operations: at least one is required");
  return out;
}

}  // namespace kvstore::http
