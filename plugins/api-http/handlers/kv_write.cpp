// PUT and DELETE as transactions, alone or several in one request. Conditions become compares.
#include "api/writes.hpp"
#include "handlers/kv_common.hpp"
#include "handlers/routes.hpp"
#include "handlers/txn_document.hpp"
#include "text/etag.hpp"
#include "text/json_text.hpp"
#include "text/put_body.hpp"

namespace kvstore::http {
namespace {

// Bodies up to this size are held and proposed in one piece; longer ones are uploaded in parts.
constexpr uint64_t kInlineBodyBytesMax = 1 << 20;
// A JSON body may have this many bytes for each byte of the value (base64, written as \u0041), and
// this many others.  Otherwise whitespace could continue without end.
constexpr uint64_t kJsonBytesPerByteMax = 8;
constexpr uint64_t kJsonOtherBytesMax = 4 << 20;

EntityTags entity_tags(const char* name, std::string_view value) {
  const auto tags = parse_entity_tags(value);
  if (!tags) {
    throw bad_request(std::string(name) + ": must be * or an entity tag such as \"12\"");
  }
  return *tags;
}

// The item that the GET at ops[index] found, or NULL.
const kvs_item* item_at(const kvs_result& result, uint32_t index) {
  if (index >= result.op_count || result.ops[index].item_count == 0) return nullptr;
  return &result.ops[index].items[0];
}

void append_previous(const kvs_result& result, bool wanted, std::string* out) {
  if (!wanted) return;
  out->append(",\"prev\":");
  if (const kvs_item* previous = item_at(result, 0)) {
    append_item(*previous, true, out);
  } else {
    out->append("null");
  }
}

void check_put_head(const Context& context, const Request& request) {
  if (!request.content_length) return;
  const uint64_t limit = context.config.max_value_bytes;
  // JSON may write a byte as \u0001; the exact size is known once decoded.
  const uint64_t body_limit = request.is_json() ? limit * 6 + kInlineBodyBytesMax : limit;
  if (*request.content_length > body_limit) throw too_large("the value", limit, "max_value_bytes");
}

// Extracts the value from the pieces of a body, and checks its size.
class ValueDecoder {
 public:
  ValueDecoder(const Config& config, const Request& request, std::string_view key)
      : limit_(config.max_value_bytes), key_(key) {
    if (request.is_json()) parser_.emplace(config.max_key_bytes);
  }

  bool is_json() const { return parser_.has_value(); }

  // The result is valid until the next call.
  std::string_view decode(std::string_view piece, bool is_last) {
    body_bytes_ += piece.size();
    if (parser_) {
      decoded_.clear();
      parser_->feed(piece, is_last, &decoded_);
      if (is_last && parser_->key() && parser_->key() != key_) {
        throw bad_request("key: differs from the key in the path");
      }
      piece = decoded_;
    }
    value_bytes_ += piece.size();
    if (value_bytes_ > limit_) throw too_large("the value", limit_, "max_value_bytes");
    if (body_bytes_ > value_bytes_ * kJsonBytesPerByteMax + kJsonOtherBytesMax) {
      throw ApiError(
          413, "too_large",
          "the body has more than " + std::to_string(kJsonOtherBytesMax) + " bytes of whitespace");
    }
    return piece;
  }

 private:
  const uint64_t limit_;
  const std::string_view key_;
  std::optional<PutBodyParser> parser_;  // absent: the body is the value
  std::string decoded_;
  uint64_t body_bytes_ = 0, value_bytes_ = 0;
};

void parse_lifetime(const Params& params, kvs_op* put) {
  const auto ttl_ms = params.duration_ms("ttl", kTtlMaxMs);
  const auto lease = params.unsigned_integer("lease");
  if (ttl_ms && lease) throw bad_request("specify either \"ttl\" or \"lease\", not both");
  if (ttl_ms && *ttl_ms == 0) throw bad_request("parameter \"ttl\" must be positive");
  if (lease && (*lease == 0 || *lease > kLeaseIdMax)) {
    throw bad_request("parameter \"lease\" must be in 1.." + std::to_string(kLeaseIdMax));
  }
  put->ttl_ms = ttl_ms.value_or(0);
  put->lease = lease.value_or(0);
}

// Borrows `key`. Throws ApiError(400) for headers that cannot be expressed as conditions.
api::KeyTxn parse_write(uint32_t kind, std::string_view key, const Request& request,
                        const Params& params) {
  api::KeyTxn txn(sdk::key_op(kind, key), /*reads_back=*/kind == KVS_OP_PUT);
  if (request.head.has("If-Match")) {
    const EntityTags tags = entity_tags("If-Match", request.head.get("If-Match"));
    if (tags.weak) throw bad_request("If-Match: a weak entity tag never matches");
    if (tags.revisions.size() > 1)
      throw ApiError(400, "unsupported", "If-Match with several entity tags is not supported");
    tags.any ? txn.require_present() : txn.require_revision(tags.revisions[0]);
  }
  if (request.head.has("If-None-Match")) {
    const EntityTags tags = entity_tags("If-None-Match", request.head.get("If-None-Match"));
    if (tags.any) txn.require_absent();
    for (const uint64_t revision : tags.revisions)
      txn.require(KVS_CMP_MOD_REVISION, KVS_CMP_NE, revision);
  }
  if (params.boolean("prev", false)) txn.op().flags = KVS_OP_PREV;
  return txn;
}

Response write_response(const kvs_result& result, const kvs_op& op) {
  if (result.succeeded == 0) return error_response(api::failed_condition(result));
  const kvs_item* put = item_at(result, 1);
  if (op.kind == KVS_OP_PUT && put == nullptr) {
    throw error_from_status(KVS_E_INTERNAL, "the key was not found after a successful put");
  }
  Response response;
  describe(result, &response);
  if (put != nullptr) response.headers.add("ETag", etag_of(put->mod_revision));
  std::string& out = response.body;
  out.reserve(128 + op.range.key.len);
  out.push_back('{');
  append_key(sdk::view(op.range.key), &out);
  if (op.kind == KVS_OP_DELETE)
    append_number(",\"deleted\":", result.op_count == 0 ? 0 : result.ops[0].count, &out);
  append_number(",\"revision\":", result.revision, &out);
  if (put != nullptr) append_versions(*put, &out);
  append_previous(result, op.flags != 0, &out);
  out.append("}\n");
  return response;
}

Task<> write_key(Exchange& exchange, const kvs_call& call, api::KeyTxn* txn, Response* out) {
  return transact(exchange, call, txn->get(), [txn, out](const kvs_result& result) {
    *out = write_response(result, txn->op());
  });
}

Task<> handle_put(Context& context, const Request& request, Exchange& exchange) {
  const Params params(request.query, {"prev", "ttl", "lease"});
  const std::string request_id = request_id_of(request), key = key_of(request);
  if (key.size() > context.config.max_key_bytes) {
    throw ApiError(400, "key_too_large",
                   "the key has " + std::to_string(key.size()) + " bytes, the limit is " +
                       std::to_string(context.config.max_key_bytes) + " (max_key_bytes)");
  }
  api::KeyTxn put = parse_write(KVS_OP_PUT, key, request, params);
  parse_lifetime(params, &put.op());
  kvs_call call = make_call(context, request, params);
  call.request_id = sdk::slice(request_id);

  ValueDecoder decoder(context.config, request, key);
  api::ValueWriter value(exchange, call, key, put.reads(),
                         decoder.is_json() ? 0 : request.content_length.value_or(0));
  std::string_view bytes;
  const auto decode = [&] { bytes = decoder.decode(request.body, request.body_complete); };
  while (true) {
    if (decoder.is_json()) {
      co_await exchange.parse(std::ref(decode));
    } else {
      decode();
    }
    co_await value.append(bytes, request.body_complete);
    if (request.body_complete) break;
    co_await exchange.read_more();
  }
  exchange.check_active();
  value.attach(&put.op());

  Response response;
  co_await write_key(exchange, call, &put, &response);
  exchange.respond(std::move(response));
}

Task<> handle_delete(Context& context, const Request& request, Exchange& exchange) {
  const Params params(request.query, {"prev"});
  const std::string request_id = request_id_of(request), key = key_of(request);
  api::KeyTxn erase = parse_write(KVS_OP_DELETE, key, request, params);
  kvs_call call = make_call(context, request, params);
  call.request_id = sdk::slice(request_id);
  Response response;
  co_await write_key(exchange, call, &erase, &response);
  exchange.respond(std::move(response));
}

// The transaction equals that of a PUT or a DELETE, so that either can repeat this write.
Task<> run_write(Exchange& exchange, kvs_call call, const SeparateWrite& write, Response* out) {
  const bool is_put = write.op.type->has_value;
  api::KeyTxn key_txn(write.op.to_abi(), /*reads_back=*/is_put);
  if (write.if_mod_revision) key_txn.require_revision(*write.if_mod_revision);
  if (write.if_absent) key_txn.require_absent();
  call.request_id = sdk::slice(write.request_id);
  call.request_revision = write.request_revision;
  try {
    co_await write_key(exchange, call, &key_txn, out);
  } catch (const EngineError& error) {
    *out = error_response(api::error_of(error));
  }
}

Response join_responses(const std::vector<Response>& parts) {
  Response all;
  all.body = "{\"results\":[";
  for (const Response& part : parts) {
    if (part.status != 200) all.status = 207;
    all.revision = std::max(all.revision, part.revision);
    all.term = std::max(all.term, part.term);
    all.body.append("{\"status\":").append(std::to_string(part.status)).push_back(',');
    all.body.append(part.body, 1).back() = ',';  // without its opening brace and its newline
  }
  all.body.back() = ']';
  all.body.append("}\n");
  return all;
}

// A page of another origin can send neither type without a preflight.
void check_writes_head(const Context&, const Request& request) {
  if (request.is_json() || request.header("Content-Type") == "application/octet-stream") return;
  throw ApiError(415, "unsupported_media_type",
                 "the Content-Type must be application/json or application/octet-stream");
}

Task<> handle_writes(Context& context, const Request& request, Exchange& exchange) {
  const kvs_call call = make_call(context, request, Params(request.query, {}));
  if (!request_id_of(request).empty() || call.request_revision != 0)
    throw bad_request("give each operation its own idempotency_key and idempotency_revision");
  std::vector<SeparateWrite> writes;
  const auto parse = [&] {
    writes = parse_writes_document(request.body, !request.is_json(), context.config);
  };
  co_await exchange.parse(parse);
  std::vector<Response> parts(writes.size());
  std::vector<Task<>> running;
  running.reserve(writes.size());
  for (size_t i = 0; i < writes.size(); ++i)
    running.push_back(run_write(exchange, call, writes[i], &parts[i]));
  co_await when_all(&running);
  if (!exchange.may_have_written()) {
    // A client at the wrong node, without a user or without a leader gets one error for all writes.
    if (const auto error = context.misdirection(request.keyspace, request.group)) throw *error;
    if (parts[0].status == 401 || parts[0].status == 421 || parts[0].status == 503)
      co_return exchange.respond(std::move(parts[0]));
  }
  for (size_t i = 0; i < writes.size(); ++i)
    exchange.count_part(writes[i].op.type->has_value ? "kv_put" : "kv_delete", parts[i]);
  exchange.respond(join_responses(parts));
}

}  // namespace

void add_kv_write_routes(Router* router) {
  Route put{"PUT", "/api/v1/kv/*", RouteClass::kData, "kv_put", handle_put};
  put.body_bytes_max = kInlineBodyBytesMax;
  put.streams_body = true;
  put.check_head = check_put_head;
  router->add(put);
  router->add({"DELETE", "/api/v1/kv/*", RouteClass::kData, "kv_delete", handle_delete});
  // The metrics count its operations, and a request that fails as a whole as one put.
  Route writes{"POST", "/api/v1/writes", RouteClass::kData, "kv_put", handle_writes};
  writes.body_bytes_max = kInlineBodyBytesMax;
  writes.check_head = check_writes_head;
  router->add(writes);
}

}  // namespace kvstore::http
