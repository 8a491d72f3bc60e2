// user add, list, get, delete, passwd, grant, revoke.
#include <kvstore/sdk/text/ascii.hpp>

#include "auth_request.hpp"
#include "command.hpp"
#include "credentials.hpp"

namespace kvstore::cli {
namespace {

client::Result<std::string> ask_new_password(const std::string& user) {
  const std::string remedy = "pass --new-password-file or --no-password";
  const auto first = prompt_secret("New password of " + escape(user) + ": ", remedy);
  if (!first) return first.error();
  const auto second = prompt_secret("Repeat it: ", remedy);
  if (!second) return second.error();
  if (*first == *second) return *first;
  return client::Error{client::ErrorKind::kInvalidArgument, "invalid_argument",
                       "the two passwords differ"};
}

// Like run_auth_change(), and also names the service keys that have ended with a password.
int change_user(const Options& options, client::Client& client, Io& io, const AuthRequest& request,
                const std::string& outcome) {
  return run_auth_request(options, client, io, request, [&](const Json& user) {
    io.out << "OK user " << escape(options.auth.name) << ' ' << outcome << '\n';
    for (const Json& key : field_objects(user, "revoked_keys")) {
      io.out << "Revoked service key " << field_text(key, "id") << " of user "
             << field_text(key, "user") << ", label " << field_text(key, "label") << '\n';
    }
  });
}

// Sends `body` with the new password.
int put_user(const Options& options, client::Client& client, Io& io, Json body,
             const std::string& outcome) {
  const AuthOptions& auth = options.auth;
  if (auth.no_password) {
    body["password"] = nullptr;
  } else {
    const bool is_hash = !auth.password_hash_file.empty();
    const std::string& file = is_hash ? auth.password_hash_file : auth.new_password_file;
    const auto secret = file.empty() ? ask_new_password(auth.name) : read_secret(file, io);
    if (!secret) return fail(options, io, secret.error());
    body[is_hash ? "password_hash" : "password"] =
        is_hash ? std::string(sdk::trim(*secret)) : *secret;
  }
  return change_user(options, client, io, {"PUT", auth_path("users", auth.name), body}, outcome);
}

int run_user_add(const Options& options, client::Client& client, Io& io) {
  return put_user(options, client, io, {{"exists", false}, {"roles", options.auth.roles}}, "added");
}

int run_user_passwd(const Options& options, client::Client& client, Io& io) {
  Json body{{"exists", true}};
  if (options.auth.keeps_keys) body["keep_keys"] = true;
  return put_user(options, client, io, std::move(body),
                  options.auth.no_password ? "has no password" : "has a new password");
}

void print_users(const std::vector<Json>& users, Io& io) {
  Table table({"USER", "PASSWORD", "ROLES"});
  for (const Json& user : users) {
    table.add({{field_text(user, "name"), Colour::kStrong},
               {field_text(user, "has_password") == "true" ? "yes" : "no"},
               {field_text(user, "roles")}});
  }
  table.print(io.out, io.colours);
}

int run_user_list(const Options& options, client::Client& client, Io& io) {
  return run_auth_request(options, client, io, {"GET", "/users"},
                          [&](const Json& list) { print_users(field_objects(list, "users"), io); });
}

int run_user_get(const Options& options, client::Client& client, Io& io) {
  return run_auth_request(options, client, io, {"GET", auth_path("users", options.auth.name)},
                          [&](const Json& user) { print_users(std::vector<Json>(1, user), io); });
}

int run_user_delete(const Options& options, client::Client& client, Io& io) {
  return change_user(options, client, io, {"DELETE", auth_path("users", options.auth.name)},
                     "deleted");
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

}  // namespace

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
  add_command(user, options, "list", run_user_list, "List all users");
  add_named("get", run_user_get, "Show a user");
  add_named("delete", run_user_delete, "Delete a user and the user's service keys");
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
