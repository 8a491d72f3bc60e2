// namespace put, get, list, delete.
#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/json.hpp>

#include "auth_request.hpp"
#include "command.hpp"
#include "exit_code.hpp"
#include "lib/percent.hpp"

namespace kvstore::cli {
namespace {

std::string namespace_prefix(const Json& space) {
  if (!space.contains("prefix_base64")) return field_text(space, "prefix");
  return escape(sdk::base64_decode(field_text(space, "prefix_base64")).value_or(""));
}

void print_namespaces(const std::vector<Json>& spaces, Io& io) {
  Table table({"PREFIX", "KEYS", "KEYS MAX", "BYTES", "BYTES MAX"});
  for (const Json& space : spaces) {
    const auto limit = [&space](const char* name) {
      const std::string number = field_text(space, name);
      return Cell{number == "0" ? "-" : number};
    };
    table.add({{namespace_prefix(space), Colour::kStrong},
               {field_text(space, "keys")},
               limit("keys_max"),
               {field_text(space, "bytes")},
               limit("bytes_max")});
  }
  table.print(io.out, io.colours);
}

int run_namespace_request(const Options& options, client::Client& client, Io& io,
                          const std::string& method, const std::string& body = {}) {
  const bool is_list = options.prefix.empty();
  const std::string path = is_list ? "" : "/" + client::percent_encode(options.prefix);
  const auto response = client.namespaces_json(method, path, body);
  if (!response) return fail(options, io, response.error());
  if (options.format == Format::kJson) return print_json_text(options, io, *response);
  const Json document = sdk::parse_json<Json>(*response);
  if (method == "DELETE") {
    io.out << "OK namespace " << escape(options.prefix) << " deleted\n";
  } else {
    print_namespaces(is_list ? field_objects(document, "namespaces") : std::vector(1, document),
                     io);
  }
  return kExitDone;
}

int run_namespace_put(const Options& options, client::Client& client, Io& io) {
  const Json quota = {{"keys_max", options.keys_max}, {"bytes_max", options.bytes_max}};
  return run_namespace_request(options, client, io, "PUT", quota.dump());
}

int run_namespace_get(const Options& options, client::Client& client, Io& io) {
  return run_namespace_request(options, client, io, "GET");
}

int run_namespace_delete(const Options& options, client::Client& client, Io& io) {
  return run_namespace_request(options, client, io, "DELETE");
}

}  // namespace

void add_namespace_commands(CLI::App& app, Options& options) {
  CLI::App& group = add_group(app, "namespace", "Set, show or remove the quota of a key prefix");
  const auto add = [&](const char* name, Handler handler, const char* help) -> CLI::App& {
    CLI::App& command = add_command(group, options, name, handler, help);
    add_argument(command, "PREFIX", options.prefix, "The key prefix, such as app/")
        ->check(non_empty("prefix"));
    return command;
  };
  CLI::App& put = add("put", run_namespace_put, "Create a namespace, or replace both its limits");
  add_number(put, "--keys-max", options.keys_max, "Maximum number of keys (default: no limit)");
  add_size(put, "--bytes-max", options.bytes_max,
           "Maximum size of the keys and their values, such as 1GiB (default: no limit)");
  add("get", run_namespace_get, "Show the quota and the usage of a namespace");
  add_command(group, options, "list", run_namespace_get, "List all namespaces");
  add("delete", run_namespace_delete, "Remove a quota; the keys stay");
}

}  // namespace kvstore::cli
