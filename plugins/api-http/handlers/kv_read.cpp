#include "handlers/kv_read.hpp"

#include <algorithm>

#include <kvstore/sdk/text/base64.hpp>

#include "api/default_read.hpp"
#include "handlers/kv_common.hpp"
#include "handlers/routes.hpp"
#include "text/etag.hpp"
#include "text/json_text.hpp"
#include "text/percent.hpp"

namespace kvstore::http {
namespace {

// A multiple of three, so that pieces can be encoded one by one.
constexpr uint64_t kValuePieceBytes = (1 << 20) - 1;

constexpr std::string_view kOctets = "application/octet-stream";

struct GetPlan {
  std::string key;
  bool raw = false;
  std::optional<EntityTags> if_match, if_none_match;
};

std::optional<EntityTags> tags_of(const Request& request, const std::string& name) {
  if (!request.head.has(name)) return std::nullopt;
  auto tags = parse_entity_tags(request.head.get(name));
  // A tag that this server cannot have issued matches nothing.
  return tags ? *tags : EntityTags{};
}

// Returns the 304 or 412 response to a conditional GET, or nullopt if the item must be sent.
std::optional<Response> conditional_response(const GetPlan& plan, const kvs_item& item) {
  if (plan.if_match && !plan.if_match->contains(item.mod_revision)) {
    ApiError error(412, "precondition_failed",
                   "the key is at mod_revision " + std::to_string(item.mod_revision));
    return error_response(error);
  }
  if (!plan.if_none_match || !plan.if_none_match->contains(item.mod_revision)) return std::nullopt;
  Response response;
  response.status = 304;
  return response;
}

// Builds the response, except for a value that must be streamed. `tail` follows the value.
Response item_response(const GetPlan& plan, const kvs_item& item, std::string* tail) {
  if (auto early_response = conditional_response(plan, item)) return std::move(*early_response);
  Response response;
  std::string& out = response.body;
  if (plan.raw) {
    response.content_type = kOctets;
    out.append(sdk::view(item.value));
    return response;
  }
  out.reserve(160 + plan.key.size() + sdk::base64_length(item.value.len));
  out.push_back('{');
  append_key(plan.key, &out);
  out.append(",\"value\":\"");
  sdk::base64_append(sdk::view(item.value), &out);
  tail->push_back('"');
  append_versions(item, tail);
  tail->append("}\n");
  return response;
}

Task<> handle_kv_get(Context& context, const Request& request, Exchange& exchange) {
  const Params params(request.query, {"raw", KVS_HTTP_READ_PARAMS});
  GetPlan plan;
  plan.key = key_of(request);
  plan.raw = params.boolean("raw", request.accepts(kOctets));
  plan.if_match = tags_of(request, "If-Match");
  plan.if_none_match = tags_of(request, "If-None-Match");
  const kvs_read_options options = parse_read_options(params, context.config.default_read);
  Response response;
  std::string tail;
  std::optional<ValuePieces> pieces;  // of a value that is not in its item
  Reader kept;
  Permit reserved;
  const auto get = [&](Reader& reader) {
    const bool found = reader.get(plan.key, [&](const kvs_item& item) {
      if (!conditional_response(plan, item)) reserved = exchange.reserve_response(item.value.len);
      response = item_response(plan, item, &tail);
      response.headers.add("ETag", etag_of(item.mod_revision));
      if (is_value_external(item) && response.status == 200)
        pieces.emplace(plan.key, item.value_bytes, !plan.raw);
    });
    if (!found) response = error_response(api::key_not_found());
    response.revision = reader.revision();
    response.term = reader.term();
    if (pieces) kept = std::move(reader);
  };
  co_await api::read(exchange, make_call(context, request, params), options, std::ref(get));
  reserved.release();
  if (!pieces) {
    response.body.append(tail);
    co_return exchange.respond(std::move(response));
  }
  response.more_bytes = pieces->total_bytes() + tail.size();
  if (!exchange.begin_response(std::move(response))) co_return;
  const auto next = [&](std::string* out) { pieces->next(kept, out); };
  while (!pieces->at_end()) co_await exchange.write_from(next);
  exchange.write(tail);
}

}  // namespace

kvs_read_options parse_read_options(const Params& params, const kvs_read_options& defaults) {
  kvs_read_options options = defaults;
  if (const std::string* name = params.text("consistency")) {
    const auto consistency = api::parse_consistency(*name);
    if (!consistency)
      throw bad_request("parameter \"consistency\" must be linearizable, lease or stale");
    options = sdk::read_options(*consistency);
  }
  if (const auto staleness = params.duration_ms("max_staleness")) {
    if (options.consistency != KVS_READ_STALE) {
      throw bad_request("parameter \"max_staleness\" requires consistency=stale");
    }
    // Zero would mean "any".
    options.max_staleness_ms = std::max<uint64_t>(1, *staleness);
  }
  options.min_revision = params.unsigned_integer("min_revision").value_or(0);
  if (const auto revision = params.unsigned_integer("revision")) {
    if (*revision == 0) throw bad_request("parameter \"revision\" must be a positive integer");
    options.revision = *revision;
  }
  return options;
}

bool read_may_wait(const Request& request) {
  QueryPairs pairs;
  if (!parse_query(request.query, &pairs)) return false;  // the handler will reject it
  bool stale = false;
  for (const auto& [name, value] : pairs) {
    if (name == "min_revision" || name == "cursor") return true;
    if (name == "consistency") stale = value == "stale";
  }
  return !stale;
}

uint64_t ValuePieces::total_bytes() const {
  return base64_ ? sdk::base64_length(value_bytes_) : value_bytes_;
}

void ValuePieces::next(const Reader& reader, std::string* out) {
  const uint64_t bytes = std::min(kValuePieceBytes, value_bytes_ - offset_);
  piece_.clear();
  reader.read_value(key_, offset_, bytes, &piece_);
  if (piece_.size() != bytes) {
    throw error_from_status(KVS_E_CORRUPT, "a stored value is shorter than its recorded size");
  }
  offset_ += bytes;
  if (base64_) {
    sdk::base64_append(piece_, out);
  } else {
    out->append(piece_);
  }
}

void add_kv_read_routes(Router* router) {
  Route get{"GET", "/api/v1/kv/*", RouteClass::kData, "kv_get", handle_kv_get};
  get.may_wait = read_may_wait;
  router->add(get);
}

}  // namespace kvstore::http
