// Serves the host's metrics in the Prometheus text format, and the statistics of the last hour.
#include "context.hpp"
#include "handlers/routes.hpp"
#include "handlers/stream_call.hpp"

namespace kvstore::http {
namespace {

void handle_metrics(Context& context, const Request& request, const ExchangePtr& exchange) {
  const Params params(request.query, {});
  // Collecting metrics may take locks and visit many series, so it must not run on the event loop.
  exchange->post([&context, exchange, caller = StreamCall(make_call(context, request, params))] {
    guarded(context.host(), *exchange, [&] {
      Response response;
      response.content_type = "text/plain; version=0.0.4; charset=utf-8";
      response.body = context.engine->metrics(caller.make(0));
      exchange->respond(std::move(response));
    });
  });
}

void handle_stats(Context& context, const Request& request, const ExchangePtr& exchange) {
  const Params params(request.query, {"since"});
  exchange->post([&context, exchange, since_ms = params.unsigned_integer("since").value_or(0),
                  caller = StreamCall(make_call(context, request, params))] {
    guarded(context.host(), *exchange, [&] {
      context.engine->metrics(caller.make(0));  // throws unless the caller may read the metrics
      Response response;
      response.body = context.stats.document(since_ms);
      exchange->respond(std::move(response));
    });
  });
}

}  // namespace

void add_metrics_routes(Router* router) {
  for (const std::string_view path : {"/metrics", "/api/v1/metrics"}) {
    router->add({Method::kGet, path, RouteClass::kProbe, "metrics", handle_metrics});
  }
  router->add({Method::kGet, "/api/v1/stats", RouteClass::kProbe, "stats", handle_stats});
}

}  // namespace kvstore::http
