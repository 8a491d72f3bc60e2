// GET /api/v1/watch: delivers changes as Server-Sent Events, as NDJSON or by long polling.
#include "handlers/kv_common.hpp"
#include "handlers/range_params.hpp"
#include "handlers/routes.hpp"
#include "handlers/watch_stream.hpp"
#include "text/scalar.hpp"

namespace kvstore::http {
namespace {

constexpr std::string_view kLines = "application/x-ndjson";
constexpr std::string_view kEventStream = "text/event-stream";
constexpr uint64_t kWaitMaxMs = 600'000;
constexpr uint64_t kHeartbeatMinMs = 100;
constexpr uint64_t kHeartbeatMaxMs = 600'000;

// Returns the first revision to deliver, or 0 to deliver only future changes.
uint64_t parse_from(const Request& request, const Params& params) {
  const std::string_view last_id = request.header("Last-Event-ID");
  if (!last_id.empty()) {
    const auto last = parse_unsigned(last_id);
    if (!last || *last >= UINT64_MAX - 1) {
      throw bad_request("the header Last-Event-ID must be a revision");
    }
    return *last + 1;
  }
  const auto from = params.unsigned_integer("from_revision");
  if (from && (*from == 0 || *from >= UINT64_MAX - 1)) {
    throw bad_request(
        "parameter \"from_revision\" must be 1 or more; omit it to watch only future changes");
  }
  return from.value_or(0);
}

WatchPlan parse_plan(const Context& context, const Request& request, const Params& params) {
  WatchPlan plan;
  plan.from_revision = parse_from(request, params);
  plan.with_prev = params.boolean("prev", false);
  plan.with_origin = params.boolean("origin", false);
  const auto heartbeat = params.duration_ms("heartbeat");
  if (heartbeat && (*heartbeat < kHeartbeatMinMs || *heartbeat > kHeartbeatMaxMs)) {
    throw bad_request("parameter \"heartbeat\" must be a duration from 100ms to 10m");
  }
  plan.heartbeat_ms = heartbeat.value_or(context.config.watch_heartbeat_ms);
  if (const auto wait = params.duration_ms("wait")) {
    if (*wait == 0 || *wait > kWaitMaxMs) {
      throw bad_request("parameter \"wait\" must be a duration from 1ms to 10m");
    }
    for (const std::string name : {"origin", "progress", "heartbeat"}) {
      if (params.text(name) == nullptr) continue;
      throw bad_request("parameter \"wait\" cannot be combined with \"" + name + "\"");
    }
    plan.wait_ms = *wait;
    plan.format = WatchFormat::kDocument;
    return plan;
  }
  if (request.accepts(kLines)) plan.format = WatchFormat::kLines;
  // NDJSON has no heartbeat that every client ignores, so it reports progress by default.
  plan.with_progress = params.boolean("progress", plan.format == WatchFormat::kLines);
  return plan;
}

Response stream_response(WatchFormat format) {
  Response response;
  if (format == WatchFormat::kLines) response.content_type = kLines;
  if (format == WatchFormat::kEvents) response.content_type = kEventStream;
  if (format != WatchFormat::kDocument) response.headers.add("Cache-Control", "no-store");
  return response;
}

// Sends what the watch delivers until it ends.
Task<> follow(Exchange& exchange, WatchStream* stream, bool has_begun) {
  while (true) {
    co_await exchange.writable();
    StreamPiece piece = stream->take(exchange.now_ns());
    if (piece.response) {
      has_begun = exchange.begin_response(std::move(*piece.response));
      if (!has_begun) co_return;
      continue;
    }
    if (has_begun) exchange.write(piece.text);
    if (piece.end) co_return;
    if (!piece.text.empty()) continue;
    if (exchange.is_stopping()) throw EngineError(KVS_E_CLOSED, "the server is shutting down");
    co_await exchange.sleep(piece.due_ns);
  }
}

Task<> handle_watch(Context& context, const Request& request, Exchange& exchange) {
  const Params params(request.query, {"key", "prefix", "start", "end", "from_revision", "prev",
                                      "origin", "progress", "heartbeat", "wait"});
  kvs_call call = make_call(context, request, params);
  const Target target = parse_target(context, params);
  WatchPlan plan = parse_plan(context, request, params);
  plan.range = target.to_abi();
  // A watch is served from this node's state, so it starts at the local revision.
  plan.local_revision = co_await authorize_watch(exchange, call, plan.range);
  Response response = stream_response(plan.format);
  response.revision = plan.local_revision;
  if (request.head.getMethod() == "HEAD") co_return exchange.respond(std::move(response));
  if (plan.from_revision == 0) plan.from_revision = plan.local_revision + 1;
  call.deadline_ns = 0;
  WatchStream stream(&context, &exchange, request.group, call, plan);
  exchange.begin_watch();
  const bool is_long_poll = plan.format == WatchFormat::kDocument;
  response.more_bytes.reset();
  response.close = true;
  if (!is_long_poll) exchange.begin_response(std::move(response));
  co_await follow(exchange, &stream, !is_long_poll);
}

}  // namespace

void add_watch_routes(Router* router) {
  router->add({"GET", "/api/v1/watch", RouteClass::kWatch, "watch", handle_watch});
}

}  // namespace kvstore::http
