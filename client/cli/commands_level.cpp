// feature-level status, raise.
#include <kvstore/sdk/text/json.hpp>

#include "auth_request.hpp"
#include "command.hpp"
#include "exit_code.hpp"

namespace kvstore::cli {
namespace {

int run_level_status(const Options& options, client::Client& client, Io& io) {
  const auto status = client.status();
  if (!status) return fail(options, io, status.error());
  const Json document = sdk::parse_json<Json>(status->json);
  if (options.format == Format::kJson) {
    Json levels;
    for (const char* name : {"feature_level", "feature_level_max", "feature_level_held_by"})
      levels[name] = document.value(name, Json());
    return print_json_text(options, io, levels.dump());
  }
  Table table({"LEVEL", "ALL SUPPORT", "HELD BY"});
  table.add({{field_text(document, "feature_level")},
             {field_text(document, "feature_level_max")},
             {field_text(document, "feature_level_held_by")}});
  table.print(io.out, io.colours);
  return kExitDone;
}

int run_level_raise(const Options& options, client::Client& client, Io& io) {
  const auto response = client.raise_feature_level();
  if (!response) return fail(options, io, response.error());
  const Json document = sdk::parse_json<Json>(*response);
  if (!document.contains("feature_level")) {
    return fail(options, io,
                {client::ErrorKind::kUnknownOutcome, "malformed_response",
                 "the response has no feature level (is it a kvstore server?)"});
  }
  if (options.format == Format::kJson) return print_json_text(options, io, *response);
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
