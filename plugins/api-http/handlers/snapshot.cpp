// Snapshot routes. GET downloads the node's state as a file. POST takes a local snapshot.
// A ticket authorizes one download.
#include <utility>

#include "handlers/kv_common.hpp"
#include "handlers/kv_read.hpp"
#include "handlers/routes.hpp"
#include "handlers/stream_call.hpp"

namespace kvstore::http {
namespace {

// The timeout is long because the state must be synced to disk.
constexpr uint64_t kDefaultSyncMs = 60'000;
constexpr uint64_t kSnapshotPieceBytes = 1 << 20;

class SnapshotSource final : public BodySource {
 public:
  SnapshotSource(const sdk::Host& host, Snapshot snapshot, std::string first)
      : host_(host), snapshot_(std::move(snapshot)), first_(std::move(first)) {}

  // A failure closes the connection, and leaves the file without its end marker.
  kvs_status next(std::string* out) override {
    if (!first_.empty()) {
      out->swap(first_);
      return KVS_OK;
    }
    try {
      return snapshot_.read(kSnapshotPieceBytes, out) ? KVS_OK : KVS_E_END;
    } catch (const ApiError& e) {
      host_.log(KVS_LEVEL_WARN, std::string("snapshot download failed: ").append(e.what()));
      return KVS_E_CANCELLED;
    }
  }

 private:
  const sdk::Host& host_;
  Snapshot snapshot_;
  std::string first_;
};

// The verb only checks and audits the caller. The ticket never reaches the engine or its logs.
void handle_ticket(Context& context, const Request& request, const ExchangePtr& exchange) {
  const Params params(request.query, {});
  const kvs_call call = make_call(context, request, params);
  context.engine->control(
      exchange, call, "auth.ticket", "{}",
      [&context, exchange, caller = StreamCall(call)](const kvs_result&) {
        const std::string ticket = context.tickets.issue({caller.principal, caller.credential},
                                                         context.host().now_ns() / kNsPerMs);
        Response response;
        response.body =
            "{\"ticket\":\"" + ticket + "\",\"ttl_ms\":" + std::to_string(Tickets::kTtlMs) + "}\n";
        response.set_header("Cache-Control", "no-store");
        exchange->respond(std::move(response));
      });
}

Tickets::Holder redeem_ticket(Context& context, const std::string& ticket) {
  auto holder = context.tickets.redeem(ticket, context.host().now_ns() / kNsPerMs);
  if (holder) return std::move(*holder);
  ApiError error = error_from_status(
      KVS_E_UNAUTHENTICATED,
      "the ticket is used, expired or from another node: get a new one with POST /auth/ticket");
  error.code = "invalid_token";
  throw error;
}

// The reader's revision includes every write acknowledged before the request. The snapshot is taken
// at that revision or a later one.
void handle_download(Context& context, const Request& request, const ExchangePtr& exchange) {
  const Params params(request.query, {"consistency", "max_staleness", "min_revision", "ticket"});
  const kvs_read_options options = parse_read_options(params);
  kvs_call call = make_call(context, request, params);
  Tickets::Holder holder;
  if (const std::string* ticket = params.text("ticket")) {
    holder = redeem_ticket(context, *ticket);
    call.principal = sdk::slice(holder.principal);
    call.credential = sdk::slice(holder.credential);
  }
  context.engine->read_open(
      exchange, call, options,
      [&context, exchange, deadline_ns = call.deadline_ns,
       stream = StreamCall(call)](Reader reader) {
        Snapshot snapshot = context.engine->snapshot_open(stream.make(deadline_ns));
        Response response;
        response.content_type = "application/octet-stream";
        response.revision = reader.revision();
        response.term = reader.term();
        reader = Reader();
        // Read the first piece now, while a failure can still be reported with its own HTTP status.
        std::string first;
        snapshot.read(kSnapshotPieceBytes, &first);
        response.set_header(
            "Content-Disposition",
            "attachment; filename=\"kvstore-" + std::to_string(response.revision) + ".snapshot\"");
        response.set_header("Cache-Control", "no-store");
        response.source =
            std::make_unique<SnapshotSource>(context.host(), std::move(snapshot), std::move(first));
        exchange->respond(std::move(response));
      });
}

void handle_take(Context& context, const Request& request, const ExchangePtr& exchange) {
  const Params params(request.query, {});
  context.engine->control(
      exchange, make_call(context, request, params, kDefaultSyncMs), "admin.snapshot", "{}",
      [exchange](const kvs_result& result) { exchange->respond(document_response(result)); });
}

}  // namespace

void add_snapshot_routes(Router* router) {
  router->add({Method::kGet, "/api/v1/admin/snapshot", RouteClass::kWaiting, "snapshot_download",
               handle_download});
  router->add({Method::kPost, "/api/v1/admin/snapshot", RouteClass::kWaiting, "snapshot_take",
               handle_take});
  router->add(
      {Method::kPost, "/api/v1/auth/ticket", RouteClass::kWaiting, "ticket", handle_ticket});
}

}  // namespace kvstore::http
