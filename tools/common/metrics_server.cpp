#include "common/metrics_server.hpp"

#include <algorithm>

#include <kvstore/sdk/text/host_port.hpp>

#include <Poco/Net/HTTPRequestHandler.h>
#include <Poco/Net/HTTPServer.h>
#include <Poco/Net/HTTPServerRequest.h>
#include <Poco/Net/HTTPServerResponse.h>
#include <Poco/ThreadPool.h>
#include <prometheus/metric_family.h>
#include <prometheus/text_serializer.h>

namespace kvstore::tools {
namespace {

namespace net = Poco::Net;
using Render = MetricsServer::Render;

constexpr int kScrapesMax = 4;
constexpr long kScrapeTimeoutSeconds = 5;

struct MetricsHandler final : net::HTTPRequestHandler {
  explicit MetricsHandler(const Render& source) : render(source) {}

  void handleRequest(net::HTTPServerRequest& request, net::HTTPServerResponse& response) override {
    const bool is_known = request.getURI().substr(0, request.getURI().find('?')) == "/metrics";
    const std::string body = is_known ? render() : "The only path is /metrics.\n";
    if (!is_known) response.setStatusAndReason(net::HTTPResponse::HTTP_NOT_FOUND);
    response.setContentType("text/plain; version=0.0.4");
    response.sendBuffer(body.data(), body.size());
  }

  const Render render;
};

struct MetricsFactory final : net::HTTPRequestHandlerFactory {
  explicit MetricsFactory(const Render& source) : render(source) {}

  net::HTTPRequestHandler* createRequestHandler(const net::HTTPServerRequest&) override {
    return new MetricsHandler(render);
  }

  const Render render;
};

class PocoMetricsServer final : public MetricsServer {
 public:
  PocoMetricsServer(const net::ServerSocket& socket, const Render& render)
      : server_(new MetricsFactory(render), threads_, socket, parameters()) {
    server_.start();
  }
  ~PocoMetricsServer() override {
    server_.stopAll(/*abortCurrent=*/true);
    threads_.joinAll();
  }

 private:
  static net::HTTPServerParams::Ptr parameters() {
    net::HTTPServerParams::Ptr out = new net::HTTPServerParams;
    out->setKeepAlive(false);
    out->setTimeout(Poco::Timespan(kScrapeTimeoutSeconds, 0));
    return out;
  }

  Poco::ThreadPool threads_{1, kScrapesMax};
  net::HTTPServer server_;
};

}  // namespace

std::string render_metrics(const std::string& prefix, const std::vector<MetricGroup>& groups) {
  using enum prometheus::MetricType;
  std::vector<prometheus::MetricFamily> families;
  for (const auto& [labels, metrics] : groups) {
    prometheus::ClientMetric series;
    for (const auto& [name, value] : labels) series.label.push_back({name, value});
    for (const auto& [name, value, help] : metrics) {
      series.counter.value = series.gauge.value = value;  // the type selects one of them
      auto family = std::ranges::find(families, prefix + name, &prometheus::MetricFamily::name);
      if (family == families.end())
        family = families.insert(
            family, {prefix + name, help, name.ends_with("_total") ? Counter : Gauge, {}});
      family->metric.push_back(series);
    }
  }
  return prometheus::TextSerializer().Serialize(families);
}

Result<std::unique_ptr<MetricsServer>> MetricsServer::start(const std::string& address,
                                                            const Render& render) {
  if (address.empty()) return std::unique_ptr<MetricsServer>();
  try {
    net::ServerSocket socket;
    socket.bind(net::SocketAddress(address), /*reuseAddress=*/true, /*reusePort=*/false);
    socket.listen();
    return {std::make_unique<PocoMetricsServer>(socket, render)};
  } catch (const Poco::Exception& error) {
    std::string reason;
    if (sdk::parse_host_port(address, &reason)) reason = error.displayText();
    return invalid("cannot listen on '" + address + "' (" + reason +
                   "): give --metrics a free HOST:PORT");
  }
}

}  // namespace kvstore::tools
