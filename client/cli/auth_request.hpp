// Support for the commands that manage users, roles and service keys.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "command.hpp"
#include "json_out.hpp"
#include "run.hpp"

namespace kvstore::cli {

struct AuthRequest {
  std::string method;
  std::string path;  // below /api/v1/auth
  Json body{};       // null: none
};

// Returns a path such as "/users/NAME", with the name encoded.
std::string auth_path(const char* collection, const std::string& name);

// Sends the request, and prints the response as JSON or with `print`.  Returns the exit code.
int run_auth_request(const Options& options, client::Client& client, Io& io,
                     const AuthRequest& request, const std::function<void(const Json&)>& print);
// Like run_auth_request(), but prints "OK" and `message`.
int run_auth_change(const Options& options, client::Client& client, Io& io,
                    const AuthRequest& request, const std::string& message);

int run_auth_unify(const Options& options, client::Client& client, Io& io);

// `keyspace create --admin`: its options, and the steps before and after the creation.
void add_admin_options(CLI::App& command, AuthOptions& auth);
std::optional<client::Error> provide_admin(const Options& options, Io& io);
std::optional<client::Error> appoint_admin(const Options& options,
                                           const client::Keyspace& keyspace);

// Returns a field as escaped text.  A list is joined by commas.  A missing or empty field is "-".
std::string field_text(const Json& object, const char* name);
// Returns the objects in a list field.
std::vector<Json> field_objects(const Json& object, const char* name);

}  // namespace kvstore::cli
