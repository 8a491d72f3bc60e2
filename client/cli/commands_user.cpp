// user add, list, get, delete, passwd, grant, revoke.
#include <kvstore/sdk/text/ascii.hpp>
#include <kvstore/sdk/text/json.hpp>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "auth_request.hpp"
#include "backup/manifest.hpp"
#include "command.hpp"
#include "commands_backup.hpp"
#include "credentials.hpp"
#include "exit_code.hpp"
#include "other_keyspaces.hpp"

namespace kvstore::cli {
namespace {

client::Result<std::string> ask_new_password(const std::string& user) {
  const std::string remedy = "pass --new-password-file or --no-password";
  const auto first = prompt_secret("New password of " + escape(user) + ": ", remedy);
  if (!first) return first.error();
  const auto second = prompt_secret("Repeat it: ", remedy);
  if (!second) return second.error();
  if (*first == *second) return *first;
  return usage_error("the two passwords differ");
}

// Also names the service keys that have ended with a password.  `keys` are those of other
// keyspaces.
void print_change(const Options& options, const Json& user, const std::string& outcome, Io& io,
                  std::vector<Json> keys) {
  io.out << "OK user " << escape(options.auth.name) << ' ' << outcome << '\n';
  for (Json& key : field_objects(user, "revoked_keys")) keys.push_back(std::move(key));
  for (const Json& key : keys) {
    io.out << "Revoked service key " << field_text(key, "id") << " of user "
           << field_text(key, "user")
           << (key.contains("keyspace") ? " in " + field_text(key, "keyspace") : "") << ", label "
           << field_text(key, "label") << '\n';
  }
}

// Returns the keys that the other keyspaces revoke with the user's password, as far as the caller
// may list them.
std::vector<Json> find_made_keys(const Options& options, std::vector<client::Keyspace> others) {
  std::erase_if(others, [](const client::Keyspace& one) { return one.unified != true; });
  std::vector<Json> found;
  const auto find = [&](const std::string& name,
                        client::Client& own) -> std::optional<client::Error> {
    const auto list = own.auth_json("GET", "/keys");
    if (!list) return list.error();
    for (Json& key : field_objects(sdk::parse_json<Json>(*list), "keys")) {
      if (key["made_by"] == options.auth.name) found.emplace_back(key)["keyspace"] = name;
    }
    return std::nullopt;
  };
  in_each(options, others, find);
  return found;
}

int change_user(const Options& options, client::Client& client, Io& io, const AuthRequest& request,
                const std::string& outcome, const std::vector<Json>& made_keys = {}) {
  return run_auth_request(options, client, io, request, [&](const Json& user) {
    print_change(options, user, outcome, io, made_keys);
  });
}

// Returns `body` with the new password, or with the issuer.
client::Result<Json> with_login(const AuthOptions& auth, Io& io, Json body) {
  if (!auth.issuer.empty()) {
    body["issuer"] = auth.issuer;
    body["claims"] = auth.claims;
  } else if (auth.no_password) {
    body["password"] = nullptr;
  } else {
    const bool is_hash = !auth.password_hash_file.empty();
    const std::string& file = is_hash ? auth.password_hash_file : auth.new_password_file;
    const auto secret = file.empty() ? ask_new_password(auth.name) : read_secret(file, io);
    if (!secret) return secret.error();
    body[is_hash ? "password_hash" : "password"] =
        is_hash ? std::string(sdk::trim(*secret)) : *secret;
  }
  return body;
}

int run_user_add(const Options& options, client::Client& client, Io& io) {
  const auto body =
      with_login(options.auth, io, {{"exists", false}, {"roles", options.auth.roles}});
  if (!body) return fail(options, io, body.error());
  return change_user(options, client, io, {"PUT", auth_path("users", options.auth.name), *body},
                     "added");
}

bool has_login(const client::ClientOptions& given) {
  return !(given.user + given.token + given.token_file + given.tls.cert_file).empty();
}

int run_user_passwd(const Options& options, client::Client& client, Io& io) {
  const AuthOptions& auth = options.auth;
  auto body = with_login(auth, io, {{"exists", true}});
  if (!body) return fail(options, io, body.error());
  std::vector<Json> made_keys;
  if (auth.keeps_keys) {
    (*body)["keep_keys"] = true;
  } else if (has_login(options.client_options())) {
    if (const auto others = other_keyspaces(options, client))
      made_keys = find_made_keys(options, *others);
  }
  const int code =
      change_user(options, client, io, {"PUT", auth_path("users", auth.name), *body},
                  auth.no_password ? "has no password" : "has a new password", made_keys);
  if (code == kExitDone && auth.name == "root" && !options.keyspace.empty() &&
      options.keyspace != "default")
    io.err << "This was the keyspace's own root.  For the cluster's, omit --keyspace.\n";
  return code;
}

std::string password_text(const Json& user) {
  if (user.contains("cluster_user")) return "(cluster user)";
  return field_text(user, "has_password") == "true" ? "yes" : "no";
}

void print_users(const std::vector<Json>& users, Io& io) {
  Table table({"USER", "PASSWORD", "ROLES"});
  for (const Json& user : users) {
    table.add({{field_text(user, "name"), Colour::kStrong},
               {password_text(user)},
               {field_text(user, "roles")}});
  }
  table.print(io.out, io.colours);
  for (const Json& user : users) {
    if (!user.contains("issuer")) continue;
    io.out << field_text(user, "name") << ": tokens of " << field_text(user, "issuer") << " with "
           << escape(user.value("claims", Json()).dump()) << '\n';
  }
}

int run_user_list(const Options& options, client::Client& client, Io& io) {
  return run_auth_request(options, client, io, {"GET", "/users"},
                          [&](const Json& list) { print_users(field_objects(list, "users"), io); });
}

int run_user_get(const Options& options, client::Client& client, Io& io) {
  return run_auth_request(options, client, io, {"GET", auth_path("users", options.auth.name)},
                          [&](const Json& user) { print_users(std::vector<Json>(1, user), io); });
}

// Returns the keyspaces that have a local user of this name, who may be the same person.
client::Result<std::vector<std::string>> find_namesakes(
    const Options& options, const std::vector<client::Keyspace>& others) {
  const std::string path = auth_path("users", options.auth.name);
  std::vector<std::string> names;
  const auto find = [&](const std::string& name,
                        client::Client& own) -> std::optional<client::Error> {
    auto user = own.auth_json("GET", path);
    if (user && sdk::parse_json<Json>(*user).contains("cluster_user")) return std::nullopt;
    if (user && options.auth.everywhere) user = own.auth_json("DELETE", path);
    if (user) names.push_back(name);
    return user || user.error().code == "user_not_found" ? std::nullopt
                                                         : std::optional(user.error());
  };
  if (const auto error = in_each(options, others, find)) return *error;
  return names;
}

int run_user_delete(const Options& options, client::Client& client, Io& io) {
  // These come first, because the caller may be the user.
  const auto others = other_keyspaces(options, client);
  const auto local = others ? find_namesakes(options, *others) : others.error();
  const std::string& name = options.auth.name;
  const AuthRequest request{"DELETE", auth_path("users", name)};
  const auto made_keys = others ? find_made_keys(options, *others) : std::vector<Json>();
  if (local && local->empty())
    return change_user(options, client, io, request, "deleted", made_keys);
  const auto deleted = client.auth_json(request.method, request.path);
  if (!deleted && deleted.error().code != "user_not_found")
    return fail(options, io, deleted.error());
  if (deleted && options.format == Format::kTable)
    print_change(options, sdk::parse_json<Json>(*deleted), "deleted", io, made_keys);
  if (!local) {
    client::Error error = local.error();
    error.message += fmt::format("; a local user '{}' may remain there", name);
    return fail(options, io, error);
  }
  const std::string places = fmt::to_string(fmt::join(*local, ", "));
  if (!options.auth.everywhere) {
    return fail(options, io,
                {client::ErrorKind::kRefused, "user_exists",
                 fmt::format("a local user '{}' remains in {}: pass --everywhere to delete those "
                             "too, or --keyspace to select one",
                             name, places)});
  }
  return print_result(options, io, {{"name", name}, {"deleted", true}, {"keyspaces", *local}},
                      fmt::format("OK local user {} deleted in {}\n", escape(name), places));
}

int change_user_role(const Options& options, client::Client& client, Io& io, const char* method) {
  const std::string path =
      auth_path("users", options.auth.name) + auth_path("roles", options.auth.role);
  return run_auth_request(options, client, io, {method, path}, [&](const Json& user) {
    io.out << "OK user " << field_text(user, "name") << ", roles " << field_text(user, "roles")
           << '\n';
  });
}

int run_user_grant(const Options& options, client::Client& client, Io& io) {
  return change_user_role(options, client, io, "PUT");
}

int run_user_revoke(const Options& options, client::Client& client, Io& io) {
  return change_user_role(options, client, io, "DELETE");
}

void add_password_options(CLI::App& command, AuthOptions& auth) {
  CLI::Option* file = command
                          .add_option("--new-password-file", auth.new_password_file,
                                      "Read the password from this file, or - for standard input "
                                      "(default: ask on the terminal)")
                          ->type_name("PATH");
  CLI::Option* hash = command
                          .add_option("--password-hash-file", auth.password_hash_file,
                                      "Read a yescrypt or bcrypt hash instead")
                          ->type_name("PATH")
                          ->excludes(file);
  command
      .add_flag("--no-password", auth.no_password,
                "The user has only certificates and service keys")
      ->excludes(file)
      ->excludes(hash);
}

void add_issuer_options(CLI::App& command, AuthOptions& auth) {
  CLI::Option* issuer =
      command.add_option("--issuer", auth.issuer, "The user logs in with tokens of this issuer")
          ->excludes("--new-password-file", "--password-hash-file")
          ->check(non_empty("value"))
          ->type_name("URL");
  const auto set = [&auth](const std::vector<std::string>& claims) {
    for (const std::string& claim : claims) {
      const size_t equals = claim.find('=');
      require(equals != std::string::npos, "--claim needs NAME=VALUE, such as groups=dev");
      require(auth.claims.emplace(claim.substr(0, equals), claim.substr(equals + 1)).second,
              "--claim repeats a name: add a user for each value");
    }
  };
  issuer->needs(command
                    .add_option_function<std::vector<std::string>>(
                        "--claim", set, "Such a token must have this claim; may be repeated")
                    ->allow_extra_args(false)
                    ->needs(issuer)
                    ->type_name("NAME=VALUE"));
}

}  // namespace

void add_admin_options(CLI::App& command, AuthOptions& auth) {
  CLI::Option* admin =
      command
          .add_option("--admin", auth.name,
                      "Give this cluster user the role root there; a missing one is created")
          ->type_name("USER");
  add_password_options(command, auth);
  for (const char* name : {"--new-password-file", "--password-hash-file", "--no-password"})
    command.get_option(name)->needs(admin);
}

std::optional<client::Error> provide_admin(const Options& options, Io& io) {
  auto home =
      client::Client::create(backup::keyspace_options(options.client_options(), "", "default", ""));
  if (!home) return home.error();
  const AuthOptions& auth = options.auth;
  const std::string path = auth_path("users", auth.name);
  auto user = home->auth_json("GET", path);
  if (user && !(auth.new_password_file + auth.password_hash_file).empty())
    io.err << "The user " << escape(auth.name) << " exists, and keeps its password.\n";
  if (!user && user.error().code == "user_not_found") {
    const auto body = with_login(auth, io, {{"exists", false}});
    user = body ? home->auth_json("PUT", path,
                                  body->dump(-1, ' ', false, Json::error_handler_t::replace))
                : body.error();
    if (user && options.format == Format::kTable) print_change(options, {}, "added", io, {});
  }
  return user ? std::nullopt : std::optional(user.error());
}

std::optional<client::Error> appoint_admin(const Options& options,
                                           const client::Keyspace& keyspace) {
  const auto grant = [&](const std::string&, client::Client& own) {
    const auto user = own.auth_json("PUT", auth_path("users", options.auth.name) + "/roles/root");
    return user ? std::nullopt : std::optional(user.error());
  };
  std::optional<client::Error> error = in_each(options, {keyspace}, grant);
  if (error) error->message += "; it exists, but has no administrator: see 'user grant'";
  return error;
}

void add_user_commands(CLI::App& app, Options& options) {
  CLI::App& user = add_group(app, "user", "Manage users");
  const auto add_named = [&](const char* name, Handler handler, const char* help) -> CLI::App& {
    CLI::App& command = add_command(user, options, name, handler, help);
    add_auth_name(command, "NAME", options.auth.name, "The user's name");
    return command;
  };
  CLI::App& add = add_named("add", run_user_add, "Create a user");
  add.add_option("--role", options.auth.roles, "Give the user this role; may be repeated")
      ->allow_extra_args(false)
      ->type_name("NAME");
  add_password_options(add, options.auth);
  add_issuer_options(add, options.auth);
  add_command(user, options, "list", run_user_list, "List all users");
  add_named("get", run_user_get, "Show a user");
  CLI::App& remove =
      add_named("delete", run_user_delete, "Delete a user and the user's service keys");
  remove.add_flag("--everywhere", options.auth.everywhere,
                  "Also delete the local users of this name in all keyspaces");
  add_token_dir(remove, options);
  remove.callback([&options] {
    require(!options.auth.everywhere || options.keyspace.empty(),
            "--everywhere cannot be combined with --keyspace or KVSTORE_KEYSPACE");
  });
  CLI::App& passwd =
      add_named("passwd", run_user_passwd, "Change a password; ends its sessions and service keys");
  add_password_options(passwd, options.auth);
  passwd.add_flag("--keep-keys", options.auth.keeps_keys,
                  "Keep the service keys that were made with the old password");
  add_auth_name(add_named("grant", run_user_grant, "Give a user a role"), "ROLE", options.auth.role,
                "The role's name");
  add_auth_name(add_named("revoke", run_user_revoke, "Remove a role from a user"), "ROLE",
                options.auth.role, "The role's name");
}

}  // namespace kvstore::cli
