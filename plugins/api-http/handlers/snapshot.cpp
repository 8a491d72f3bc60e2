// Snapshot routes. GET downloads the node's state as a file. POST takes a local snapshot.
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

// The reader's revision includes every write acknowledged before the request. The snapshot is taken
// at that revision or a later one.
void handle_download(Context& context, const Request& request, const ExchangePtr& exchange) {
  const Params params(request.query, {"consistency", "max_staleness", "min_revision"});
  const kvs_call call = make_call(context, request, params);
  context.engine->read_open(
      exchange, call, parse_read_options(params),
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
}

}  // namespace kvstore::http
