// feature-level status, raise.
#include "auth_request.hpp"
#include "command.hpp"
#include "exit_code.hpp"
#include "lib/caller.hpp"

namespace kvstore::cli {
namespace {

int run_level_status(const Options& options, client::Client& client, Io& io) {
  const auto status = client.status();
  if (!status) return fail(options, io, status.error());
  if (options.format == Format::kJson) return print_json_text(options, io, status->json);
  const Json document = Json::parse(status->json, nullptr, false);
  Table table({"LEVEL", "ALL SUPPORT", "HELD BY"});
  table.add({{field_text(document, "feature_level")},
             {field_text(document, "feature_level_max")},
             {field_text(document, "feature_level_held_by")}});
  table.print(io.out, io.colours);
  return kExitDone;
}

// The library has no public call for this route.
client::Result<client::Response> request_raise(const client::ClientOptions& options) {
  const auto shared = client::SharedState::create(options);
  if (!shared) return shared.error();
  std::vector<client::Endpoint> servers;
  for (const std::string& server : options.servers) {
    auto endpoint = client::parse_endpoint(server, !options.tls.empty());
    if (!endpoint) return endpoint.error();
    servers.push_back(std::move(*endpoint));
  }
  client::Call call;
  call.request.method = "POST";
  call.request.target = "/api/v1/admin/raise-level";
  call.is_write = true;
  return client::Caller(std::move(servers), *shared, options).run(call);
}

int run_level_raise(const Options& options, client::Client&, Io& io) {
  const auto response = request_raise(options.client_options());
  if (!response) return fail(options, io, response.error());
  const Json document = Json::parse(response->http.body, nullptr, false);
  if (!document.contains("feature_level")) {
    return fail(options, io,
                {client::ErrorKind::kUnknownOutcome, "malformed_response",
                 "the response has no feature level (is it a kvstore server?)"});
  }
  if (options.format == Format::kJson) return print_json_text(options, io, response->http.body);
  io.out << "OK feature level " << field_text(document, "feature_level") << " (was "
         << field_text(document, "previous") << ")\n";
  return kExitDone;
}

}  // namespace

void add_level_commands(CLI::App& app, Options& options) {
  CLI::App& group = add_group(app, "feature-level", "Show or raise the cluster's feature level");
  add_command(group, options, "status", run_level_status,
              "Show the level, the highest that all members support, and which members hold it");
  add_command(group, options, "raise", run_level_raise,
              "Raise the level after an upgrade; older versions can then no longer run");
}

}  // namespace kvstore::cli
