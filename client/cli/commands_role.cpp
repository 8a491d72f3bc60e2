// role add, list, get, delete, grant, revoke, capabilities.
#include <kvstore/sdk/text/base64.hpp>

#include "auth_request.hpp"
#include "command.hpp"
#include "exit_code.hpp"
#include "lib/percent.hpp"

namespace kvstore::cli {
namespace {

// `fields` holds "key", "prefix", "start", "end" or "all".
Json permission_document(const std::map<std::string, std::string>& fields,
                         const std::set<std::string>& access) {
  Json out = {{"access", access}};
  for (const auto& [name, bytes] : fields) {
    if (name == "all") {
      out[name] = true;
    } else if (is_text(bytes, false)) {
      out[name] = bytes;
    } else {
      out[name + "_base64"] = sdk::base64_encode(bytes);
    }
  }
  return out;
}

std::vector<Json> permissions_of(const AuthOptions& auth) {
  std::vector<Json> out;
  for (const auto& [prefix, access] : auth.prefixes) {
    out.push_back(permission_document({{"prefix", prefix}}, access));
  }
  if (!auth.range.empty()) {
    out.push_back(permission_document(auth.range, {auth.access.begin(), auth.access.end()}));
  }
  return out;
}

std::string range_text(const Json& permission) {
  std::string out;
  for (const std::string name : {"key", "prefix", "start", "end"}) {
    const std::string encoded = name + "_base64";
    if (permission.contains(name)) {
      out += " " + name + " " + field_text(permission, name.c_str());
    } else if (permission.contains(encoded)) {
      const auto bytes = sdk::base64_decode(field_text(permission, encoded.c_str()));
      out += " " + name + " " + escape(bytes.value_or("?"));
    }
  }
  return out.empty() ? "all" : out.substr(1);
}

int run_role_request(const Options& options, client::Client& client, Io& io,
                     const AuthRequest& request) {
  return run_auth_request(options, client, io, request, [&](const Json& role) {
    io.out << (request.method == "GET" ? "" : "OK ") << "role " << field_text(role, "name");
    if (role.contains("cluster_wide")) io.out << ", cluster-wide";
    const std::string capabilities = field_text(role, "capabilities");
    io.out << (capabilities == "-" ? "" : ", capabilities " + capabilities) << '\n';
    for (const Json& permission : field_objects(role, "permissions")) {
      io.out << "  " << field_text(permission, "access") << ' ' << range_text(permission) << '\n';
    }
  });
}

std::string role_path(const Options& options) {
  return auth_path("roles", options.auth.name);
}

int run_role_add(const Options& options, client::Client& client, Io& io) {
  Json body = {{"exists", false},
               {"permissions", permissions_of(options.auth)},
               {"capabilities", options.auth.capabilities}};
  if (options.auth.is_cluster_wide) body["cluster_wide"] = true;
  return run_role_request(options, client, io, {"PUT", role_path(options), body});
}

int run_role_scope(const Options& options, client::Client& client, Io& io) {
  const Json body = {{"exists", true}, {"cluster_wide", options.auth.is_cluster_wide}};
  return run_role_request(options, client, io, {"PUT", role_path(options), body});
}

int run_role_get(const Options& options, client::Client& client, Io& io) {
  return run_role_request(options, client, io, {"GET", role_path(options)});
}

int run_role_list(const Options& options, client::Client& client, Io& io) {
  return run_auth_request(options, client, io, {"GET", "/roles"}, [&](const Json& list) {
    Table table({"ROLE", "PERMISSIONS", "CAPABILITIES"});
    std::string wide;
    for (const Json& role : field_objects(list, "roles")) {
      table.add({{field_text(role, "name"), Colour::kStrong},
                 {field_text(role, "permission_count")},
                 {field_text(role, "capabilities")}});
      if (role.contains("cluster_wide")) wide += ' ' + field_text(role, "name");
    }
    table.print(io.out, io.colours);
    if (!wide.empty()) io.out << "Cluster-wide:" << wide << '\n';
  });
}

int run_role_delete(const Options& options, client::Client& client, Io& io) {
  return run_auth_change(options, client, io, {"DELETE", role_path(options)},
                         "role " + options.auth.name + " deleted");
}

int run_role_grant(const Options& options, client::Client& client, Io& io) {
  return run_role_request(
      options, client, io,
      {"POST", role_path(options) + "/permissions", permissions_of(options.auth).front()});
}

int run_role_revoke(const Options& options, client::Client& client, Io& io) {
  std::string query;
  for (const auto& [name, bytes] : options.auth.range) {
    query += (query.empty() ? "?" : "&") + name + "=" + client::percent_encode(bytes);
  }
  return run_role_request(options, client, io,
                          {"DELETE", role_path(options) + "/permissions" + query});
}

int run_role_capabilities(const Options& options, client::Client& client, Io& io) {
  const Json body = {{"exists", true}, {"capabilities", options.auth.capabilities}};
  return run_role_request(options, client, io, {"PUT", role_path(options), body});
}

// An unset shell variable must not select all keys.
std::string check_range_key(const std::string& text) {
  return text.empty() ? "the value is empty: use --all for all keys" : "";
}

void add_range_options(CLI::App& command, AuthOptions& auth) {
  const auto add = [&](const std::string& name, const char* help) {
    const auto set = [&auth, name](const std::string& text) { auth.range[name] = text; };
    return command.add_option_function<std::string>("--" + name, set, help)
        ->check(check_range_key)
        ->type_name("KEY");
  };
  CLI::Option* key = add("key", "Exactly this key");
  CLI::Option* prefix = add("prefix", "The keys with this prefix")->excludes(key);
  CLI::Option* start = add("start", "The keys from this one")->excludes(key)->excludes(prefix);
  add("end", "With --start: the keys before this one")->needs(start);
  command
      .add_flag_callback(
          "--all", [&auth] { auth.range["all"] = "true"; }, "All keys")
      ->excludes(key)
      ->excludes(prefix)
      ->excludes(start);
}

void add_permission_options(CLI::App& command, AuthOptions& auth) {
  const auto add = [&](const char* flag, std::set<std::string> access, const char* help) {
    const auto set = [&auth, access](const std::vector<std::string>& prefixes) {
      for (const auto& prefix : prefixes)
        auth.prefixes[prefix].insert(access.begin(), access.end());
    };
    command.add_option_function<std::vector<std::string>>(flag, set, help)
        ->allow_extra_args(false)
        ->check(check_range_key)
        ->type_name("PREFIX");
  };
  add("--read", {"read"}, "Allow reading the keys with this prefix");
  add("--write", {"write"}, "Allow writing the keys with this prefix");
  add("--read-write", {"read", "write"}, "Allow both");
  command
      .add_option("--access", auth.access,
                  "Allow this, separated by commas, on --key, --prefix, --start or --all")
      ->allow_extra_args(false)
      ->delimiter(',')
      ->check(CLI::IsMember({"read", "write", "grant"}))
      ->type_name("NAME");
  add_range_options(command, auth);
}

void check_permissions(const AuthOptions& auth) {
  require(auth.access.empty() == auth.range.empty(),
          "--access and one of --key, --prefix, --start and --all must be given together");
  const auto prefix = auth.range.find("prefix");
  require(prefix == auth.range.end() || !auth.prefixes.contains(prefix->second),
          "--prefix repeats the prefix of another permission: give all its access in --access");
}

}  // namespace

void add_role_commands(CLI::App& app, Options& options) {
  AuthOptions& auth = options.auth;
  CLI::App& role = add_group(app, "role", "Manage roles and their permissions");
  const auto add_named = [&](const char* name, Handler handler, const char* help) -> CLI::App& {
    CLI::App& command = add_command(role, options, name, handler, help);
    add_auth_name(command, "NAME", auth.name, "The role's name");
    return command;
  };
  const auto add_capabilities = [&](CLI::App& command, const char* name, const char* help) {
    return command.add_option(name, auth.capabilities, help)
        ->delimiter(',')
        ->check(CLI::IsMember({"maintain", "members", "backup"}))
        ->type_name("NAME");
  };
  CLI::App& add = add_named("add", run_role_add, "Create a role");
  add_permission_options(add, auth);
  add_capabilities(add, "--capability", "Allow these administrative calls")
      ->allow_extra_args(false);
  const char* const everywhere = "The role applies to all present and future keyspaces";
  add.add_flag("--cluster-wide", auth.is_cluster_wide, everywhere);
  add.callback([&auth] { check_permissions(auth); });
  CLI::App& scope = add_named("scope", run_role_scope, "Set the keyspaces to which a role applies");
  CLI::Option* wide = scope.add_flag("--cluster-wide", auth.is_cluster_wide, everywhere);
  CLI::Option* narrow =
      scope.add_flag("--default-only")->description("It applies only to 'default'")->excludes(wide);
  scope.callback([wide, narrow] {
    require(wide->count() + narrow->count() != 0, "give --cluster-wide or --default-only");
  });
  add_command(role, options, "list", run_role_list, "List all roles");
  add_named("get", run_role_get, "Show a role and its permissions");
  add_named("delete", run_role_delete, "Delete a role");
  CLI::App& grant = add_named("grant", run_role_grant, "Set the access to one range of keys");
  add_permission_options(grant, auth);
  grant.callback([&auth] {
    check_permissions(auth);
    require(permissions_of(auth).size() == 1, "give exactly one permission, such as --read app/");
  });
  CLI::App& revoke = add_named("revoke", run_role_revoke, "Remove the access to one range of keys");
  add_range_options(revoke, auth);
  revoke.callback(
      [&auth] { require(!auth.range.empty(), "give one of --key, --prefix, --start and --all"); });
  add_capabilities(add_named("capabilities", run_role_capabilities, "Replace the capabilities"),
                   "CAPABILITY", "The new capabilities; none removes all");
}

}  // namespace kvstore::cli
