// auth unify: lets the keyspaces that have their own users admit the cluster users.
#include <algorithm>
#include <set>

#include <kvstore/sdk/text/json.hpp>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "auth_request.hpp"
#include "backup/manifest.hpp"
#include "other_keyspaces.hpp"

namespace kvstore::cli {
namespace {

// Returns the users who have a cluster-wide role, with those roles.
client::Result<Json> holders_of_wide_roles(const Options& options) {
  auto home = client::Client::create(
      backup::keyspace_options(options.client_options(), options.backup.token_dir, "default", ""));
  if (!home) return home.error();
  const auto roles = home->auth_json("GET", "/roles");
  const auto users = roles ? home->auth_json("GET", "/users") : roles;
  if (!users) return users.error();
  std::set<Json> wide{Json("root")};
  for (Json& role : field_objects(sdk::parse_json<Json>(*roles), "roles")) {
    if (role.contains("cluster_wide")) wide.insert(role["name"]);
  }
  Json holders = Json::array();
  for (Json& user : field_objects(sdk::parse_json<Json>(*users), "users")) {
    Json held = Json::array();
    for (const Json& role : user["roles"]) {
      if (wide.contains(role)) held.push_back(role);
    }
    if (!held.empty()) holders.push_back({{"name", user["name"]}, {"roles", held}});
  }
  return holders;
}

std::string effects_text(const Json& plan) {
  std::string text = "keyspace " + field_text(plan, "name");
  if (field_text(plan, "turns_on") == "true") text += ": auth turns on";
  const std::string password = field_text(plan, "root_password");
  if (password == "inherited") text += ": root's inherited password stops working";
  if (password == "own")
    text += ": its own root keeps a password, which 'user passwd root --no-password' there removes";
  return text + '\n';
}

void print_plan(const Json& result, std::ostream& out) {
  for (const Json& plan : result["keyspaces"]) out << effects_text(plan);
  if (!result.contains("gain_access")) {
    out << "Every user of 'default' with a cluster-wide role, such as root, gains access.\n";
    return;
  }
  out << "These users of 'default' gain access:\n";
  for (const Json& user : result["gain_access"])
    out << "  " << field_text(user, "name") << ", roles " << field_text(user, "roles") << '\n';
}

// Without --keyspace, returns those that are separate, or whose state is unknown.
client::Result<std::vector<client::Keyspace>> separate_keyspaces(const Options& options,
                                                                 client::Client& client) {
  if (options.keyspace == "default")
    return client::Error{client::ErrorKind::kRefused, "invalid",
                         "'default' has the cluster users: name another keyspace, or none"};
  if (!options.keyspace.empty()) {
    std::vector<client::Keyspace> named(1);
    named.front().name = options.keyspace;
    return named;
  }
  auto others = other_keyspaces(options, client);
  if (others)
    std::erase_if(*others, [](const client::Keyspace& one) { return one.unified == true; });
  return others;
}

}  // namespace

int run_auth_unify(const Options& options, client::Client& client, Io& io) {
  auto keyspaces = separate_keyspaces(options, client);
  if (!keyspaces) return fail(options, io, keyspaces.error());
  Json result{{"keyspaces", Json::array()}};
  std::vector<client::Keyspace> allowed;
  const auto plan = [&](const std::string& name,
                        client::Client& own) -> std::optional<client::Error> {
    const auto effects = own.auth_json("POST", "/unify", R"({"dry_run":true})");
    if (!effects) return effects.error();
    result["keyspaces"].emplace_back(sdk::parse_json<Json>(*effects))["name"] = name;
    allowed.push_back(*std::ranges::find(*keyspaces, name, &client::Keyspace::name));
    return std::nullopt;
  };
  // One keyspace with another root must not hold up the others.
  std::optional<client::Error> error = in_each(options, *keyspaces, plan);
  if (allowed.empty()) {
    if (error) return fail(options, io, *error);
    return print_result(options, io, result, "OK every keyspace admits the cluster users\n");
  }
  // A team's own root cannot list the cluster users.
  if (const auto holders = holders_of_wide_roles(options)) {
    result["gain_access"] = *holders;
  } else if (options.keyspace.empty()) {
    return fail(options, io, holders.error());
  }
  print_plan(result, options.format == Format::kJson ? io.err : io.out);
  if (!options.is_confirmed && !confirm("Unify?", io))
    return fail_locally(options, io, "nothing was changed: answer y, or pass --yes");
  std::vector<std::string> done;
  const auto unify = [&](const std::string& name,
                         client::Client& own) -> std::optional<client::Error> {
    const auto effects = own.auth_json("POST", "/unify", "{}");
    if (!effects) return effects.error();
    done.push_back(name);
    return std::nullopt;
  };
  if (auto failure = in_each(options, allowed, unify)) {
    if (error) failure->message += "; " + error->message;
    error = failure;
  }
  const std::string text = fmt::format("OK unified {}\n", fmt::join(done, ", "));
  if (!error) return print_result(options, io, result, text);
  if (!done.empty()) io.err << text;
  return fail(options, io, *error);
}

}  // namespace kvstore::cli
