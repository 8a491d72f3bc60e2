// Downloads the node's state as a snapshot file. A ticket authorizes one download.
#include <utility>

#include <kvstore/abi/tls.h>

#include "handlers/kv_common.hpp"
#include "handlers/kv_read.hpp"
#include "handlers/routes.hpp"

namespace kvstore::http {
namespace {

constexpr uint64_t kSnapshotPieceBytes = 1 << 20;

// Returns a number that changes when the host reloads its TLS files, which may revoke certificates.
uint64_t tls_generation(const sdk::Host& host) {
  const auto* tls = static_cast<const kvs_tls*>(host.raw()->get_extension(host.raw(), KVS_TLS_ID));
  const auto take = [](void* out, const kvs_tls_material* material) noexcept -> kvs_status {
    *static_cast<uint64_t*>(out) = material->generation;
    return KVS_OK;
  };
  uint64_t generation = 0;
  kvs_error error = sdk::make_error();
  const kvs_status status =
      tls != nullptr ? tls->material(tls->ctx, KVS_TLS_CLIENTS, take, &generation, &error) : KVS_OK;
  if (status != KVS_OK) throw error_from_status(status, error.message);
  return generation;
}

ApiError invalid_ticket(const std::string& why) {
  ApiError error =
      error_from_status(KVS_E_UNAUTHENTICATED, why + ": get a new one with POST /auth/ticket");
  error.code = "invalid_token";
  return error;
}

// `generation` is Tickets::Holder::tls_generation.
void check_certificate(const sdk::Host& host, uint64_t generation) {
  if (generation != 0 && generation != tls_generation(host))
    throw invalid_ticket("the node has loaded new certificates since it issued the ticket");
}

// The verb only checks and audits the caller. The ticket never reaches the engine or its logs.
Task<> handle_ticket(Context& context, const Request& request, Exchange& exchange) {
  const Params params(request.query, {});
  const kvs_call call = make_call(context, request, params);
  Tickets::Holder holder{std::string(request.principal), std::string(sdk::view(call.credential))};
  holder.group = request.group;
  if (!holder.principal.empty()) holder.tls_generation = tls_generation(context.host);
  co_await control(exchange, call, "auth.ticket", "{}", nullptr);
  const std::string ticket = context.tickets.issue(holder, context.host.now_ns() / kNsPerMs);
  Response response;
  response.body =
      "{\"ticket\":\"" + ticket + "\",\"ttl_ms\":" + std::to_string(Tickets::kTtlMs) + "}\n";
  response.headers.add("Cache-Control", "no-store");
  exchange.respond(std::move(response));
}

Tickets::Holder redeem_ticket(Context& context, const Request& request, const std::string& ticket) {
  auto holder = context.tickets.redeem(ticket, context.host.now_ns() / kNsPerMs);
  if (!holder) throw invalid_ticket("the ticket is used, expired or from another node");
  if (holder->group != request.group) throw invalid_ticket("the ticket is for another keyspace");
  check_certificate(context.host, holder->tls_generation);
  return std::move(*holder);
}

// The reader's revision includes every write acknowledged before the request. The snapshot is taken
// at that revision or a later one.
Task<> handle_download(Context& context, const Request& request, Exchange& exchange) {
  const Params params(request.query, {"consistency", "max_staleness", "min_revision", "ticket"});
  const kvs_read_options options =
      parse_read_options(params, sdk::read_options(KVS_READ_LINEARIZABLE));
  kvs_call call = make_call(context, request, params);
  Tickets::Holder holder;
  if (const std::string* ticket = params.text("ticket")) {
    holder = redeem_ticket(context, request, *ticket);
    call.principal = sdk::slice(holder.principal);
    call.credential = sdk::slice(holder.credential);
  }
  Response response;
  std::optional<sdk::Download> file;
  bool has_more = true;
  const auto open = [&](Reader& reader) {
    file = context.engine.snapshot(call);
    response.revision = reader.revision();
    response.term = reader.term();
    reader = {};
    // Read the first piece now, while a failure can still be reported with its own HTTP status.
    has_more = file->read(kSnapshotPieceBytes, &response.body);
  };
  co_await api::read_even_if_fenced(exchange, api::exempted(call), options, open);
  response.content_type = "application/octet-stream";
  response.more_bytes.reset();
  const std::string keyspace = request.group == 0 ? "" : std::string(request.keyspace) + '-';
  response.headers.add("Content-Disposition", "attachment; filename=\"kvstore-" + keyspace +
                                                  std::to_string(response.revision) +
                                                  ".snapshot\"");
  response.headers.add("Cache-Control", "no-store");
  if (!exchange.begin_response(std::move(response))) co_return;
  exchange.write({});
  // A failure closes the connection, and leaves the file without its end marker.
  const auto read_piece = [&](std::string* out) {
    try {
      check_certificate(context.host, holder.tls_generation);
      has_more = file->read(kSnapshotPieceBytes, out);
    } catch (const std::exception& e) {
      context.host.log(KVS_LEVEL_WARN, std::string("snapshot download failed: ").append(e.what()));
      throw;
    }
  };
  while (has_more) co_await exchange.write_from(read_piece);
}

}  // namespace

void add_snapshot_routes(Router* router) {
  router->add({"GET", "/api/v1/admin/snapshot", RouteClass::kWaiting, "snapshot_download",
               handle_download});
  router->add({"POST", "/api/v1/auth/ticket", RouteClass::kWaiting, "ticket", handle_ticket});
}

}  // namespace kvstore::http
