// auth status, off, observe, on, login, logout; key create, list, delete.
#include <kvstore/sdk/text/ascii.hpp>

#include "auth_request.hpp"
#include "command.hpp"
#include "commands_backup.hpp"
#include "exit_code.hpp"
#include "lib/percent.hpp"

namespace kvstore::cli {
namespace {

int run_auth_status(const Options& options, client::Client& client, Io& io) {
  return run_auth_request(options, client, io, {"GET", ""}, [&](const Json& status) {
    io.out << "auth " << field_text(status, "state") << ", rules revision "
           << field_text(status, "rules_revision") << '\n';
    if (field_text(status, "unified") == "false" && field_text(status, "state") == "on")
      io.out << "This keyspace admits no cluster users: see 'auth unify'.\n";
    if (!status.contains("user")) return;
    io.out << "user " << field_text(status, "user") << ", roles " << field_text(status, "roles")
           << '\n';
  });
}

int run_auth_set(const Options& options, client::Client& client, Io& io) {
  const std::string state = options.command.substr(options.command.find(' ') + 1);
  Json body = {{"state", state}};
  if (options.force) body["force"] = true;
  return run_auth_change(options, client, io, {"PUT", "", body}, "auth " + state);
}

int run_auth_login(const Options& options, client::Client& client, Io& io) {
  const auto token = client.token();
  if (!token) return fail(options, io, token.error());
  return print_result(options, io, {{"token", token->text}, {"expires_ms", token->expires_ms}},
                      escape(token->text) + '\n');
}

int run_auth_logout(const Options& options, client::Client& client, Io& io) {
  return run_auth_request(options, client, io, {"POST", "/logout"}, [&](const Json& user) {
    io.out << "OK all sessions of " << field_text(user, "name") << " have ended\n";
  });
}

std::string expiry_of(const Json& key) {
  const auto ms = sdk::parse_number<int64_t>(field_text(key, "expires_ms"));
  return ms ? utc_text(*ms / 1000) : "never";
}

int run_service_key_create(const Options& options, client::Client& client, Io& io) {
  Json body = {{"label", options.auth.label}, {"ttl_ms", options.lifetime.ttl.count()}};
  if (!options.auth.name.empty()) body["user"] = options.auth.name;
  return run_auth_request(options, client, io, {"POST", "/keys", body}, [&](const Json& key) {
    io.out << field_text(key, "key") << '\n';
    io.err << "service key " << field_text(key, "id") << " of " << field_text(key, "user")
           << ", expires " << expiry_of(key) << ".  It is shown only once: store it in a file "
           << "for --token-file.\n";
  });
}

int run_service_key_list(const Options& options, client::Client& client, Io& io) {
  const std::string& user = options.auth.name;
  const std::string query = user.empty() ? "" : "?user=" + client::percent_encode(user);
  return run_auth_request(options, client, io, {"GET", "/keys" + query}, [&](const Json& list) {
    Table table({"ID", "USER", "EXPIRES", "LABEL"});
    for (const Json& key : field_objects(list, "keys")) {
      table.add({{field_text(key, "id"), Colour::kStrong},
                 {field_text(key, "user")},
                 {expiry_of(key)},
                 {field_text(key, "label")}});
    }
    table.print(io.out, io.colours);
  });
}

int run_service_key_delete(const Options& options, client::Client& client, Io& io) {
  const std::string& id = options.auth.name;
  return run_auth_change(options, client, io, {"DELETE", auth_path("keys", id)},
                         "service key " + id + " deleted");
}

}  // namespace

void add_auth_commands(CLI::App& app, Options& options) {
  CLI::App& auth = add_group(app, "auth", "Turn access control on or off, log in or out");
  add_command(auth, options, "status", run_auth_status, "Show the state, and the current user");
  add_command(auth, options, "off", run_auth_set, "Allow every request");
  add_command(auth, options, "observe", run_auth_set,
              "Allow every request, and count those that would be refused");
  add_command(auth, options, "on", run_auth_set, "Refuse requests that the rules do not allow")
      .add_flag("--force", options.force, "Even if the nodes do not require TLS from each other");
  CLI::App& unify = add_command(auth, options, "unify", run_auth_unify,
                                "Let the separate keyspaces admit the cluster users");
  unify.add_flag("--yes", options.is_confirmed, "Do not ask");
  add_token_dir(unify, options);
  add_command(auth, options, "login", run_auth_login, "Print a session token for --user")
      .footer("export KVSTORE_TOKEN=$(kvstore-client --user NAME auth login)");
  add_command(auth, options, "logout", run_auth_logout, "End all sessions of the current user");
}

void add_service_key_commands(CLI::App& app, Options& options) {
  CLI::App& key = add_group(app, "key", "Create, list or delete service keys for programs");
  CLI::App& create =
      add_command(key, options, "create", run_service_key_create, "Create and print a service key");
  create.add_option("USER", options.auth.name, "Its user (default: the current user)")
      ->check(check_auth_name)
      ->type_name("");
  create.add_option("--label", options.auth.label, "Its purpose")->type_name("TEXT");
  add_duration(create, "--ttl", options.lifetime.ttl, 1s, 10 * kTtlMax,
               "Lifetime, 1s to 87600h (default: no expiry)");
  add_command(key, options, "list", run_service_key_list, "List service keys")
      .add_option("USER", options.auth.name, "Their user (default: the current user; root: all)")
      ->check(check_auth_name)
      ->type_name("");
  add_auth_name(add_command(key, options, "delete", run_service_key_delete, "Delete a service key"),
                "ID", options.auth.name, "The id that 'key list' shows");
}

}  // namespace kvstore::cli
