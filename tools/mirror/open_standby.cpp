#include "mirror/open_standby.hpp"

#include <kvstore/sdk/text/json.hpp>

#include <etcd/maintenance.pb.h>
#include <fmt/format.h>

#include "etcd/auth.hpp"
#include "etcd/snapshot_writer.hpp"
#include "kv/mirror/sites.hpp"
#include "mirror/cluster_users.hpp"
#include "mirror/etcd_context.hpp"
#include "mirror/etcd_feed.hpp"
#include "mirror/etcd_switch.hpp"

namespace kvstore::mirror {
namespace {

namespace auth = kv::auth;
using nlohmann::json;

// These return true if `from` is the source of the standby, and has auth on.
bool is_secured_kvstore(SideOptions from, const kv::MirrorPeer& source, const Error& why) {
  if (why.code == "open_standby") return true;
  // Another cluster says so before it asks for a login.  One at the same address has replaced it.
  if (source.address != from.address()) from.client.cluster = source.id;
  // With a login that works, the feed closes the standby, and brings root's password.
  const Failure failed = failure_of(Side::open(from));
  return failed && (failed->kind == client::ErrorKind::kUnauthenticated ||
                    failed->kind == client::ErrorKind::kPermissionDenied);
}

client::Result<bool> is_secured_etcd(const SideOptions& from, const kv::MirrorPeer& source) {
  client::ClientOptions options = from.client;
  options.user.clear();  // the login may be what has failed
  options.password.clear();
  options.password_file.clear();
  options.token.clear();
  options.token_file.clear();
  client::Result<etcd::Client> anyone = etcd::Client::create(options);
  if (!anyone) return anyone.error();
  const client::Result<bool> is_on = anyone->is_auth_on();
  if (!is_on || !*is_on || source.address == from.address()) return is_on;
  // The list of endpoints may have changed.  Some versions refuse this call without a login.
  const auto status = anyone->call<etcdserverpb::StatusResponse>("/etcdserverpb.Maintenance/Status",
                                                                 etcdserverpb::StatusRequest());
  if (!status) return status.error();
  return etcd_id(status->header()) == source.id;
}

// Returns null if the standby has no such user or role of its own.
client::Result<json> read_record(Side& standby, const std::string& path) {
  const auto text = standby.cluster().client().auth_json("GET", path);
  if (!text && text.error().http_status != 404) return text.error();
  json record = sdk::parse_json<json>(text ? *text : "");
  return record.is_object() && !record.contains("cluster_user") ? record : json();
}

// Adds a user or role to copied rules.  The API of such a standby can only change an existing root.
Failure add_record(Side& standby, const auth::Record& record) {
  // Each copy of etcd's rules has a new secret too.
  const auth::Record settings = encode(auth::Settings{auth::Mode::kOff, 1, etcd::kNextAuthNumber,
                                                      std::string(seal::Key::random()->bytes())});
  kv::SystemEvent event;
  event.add(record.first, record.second);
  event.add(settings.first, settings.second);
  return apply_event(standby, event);
}

// Creates what is missing before the API can give root its role.
Failure prepare_root(Side& standby, bool has_user) {
  const client::Result<json> role = read_record(standby, "/roles/root");
  if (!role) return role.error();
  if (standby.status().peer.own_rules) {
    if (!role->is_null()) return std::nullopt;
    return failure_of(standby.cluster().client().auth_json("PUT", "/roles/root", "{}"));
  }
  const std::string name(auth::kRootName);
  Failure failed;
  if (role->is_null())
    failed = add_record(standby, encode(auth::Role{name, auth::kStandbyRootNumber, 0, {}}));
  if (failed || has_user) return failed;
  return add_record(standby, encode(auth::User{name, auth::kStandbyRootNumber, 1, {}, {}}));
}

// Returns the value of --to-password-file, or a description of it.
client::Result<std::string> turn_auth_on(Side& standby, const EtcdContext& context) {
  client::Result<json> root = read_record(standby, "/users/root");
  if (!root) return root.error();
  if (Failure failed = prepare_root(standby, /*has_user=*/!root->is_null())) return *failed;
  json change{{"roles", json::array({"root"})}};
  std::string login = standby.status().peer.own_rules
                          ? "FILE, with root's password on the standby"
                          : "FILE, with the last password of root that arrived";
  const std::string& id = standby.status().cluster_id;
  // A kept password may be the one that an interrupted attempt has already set.
  if ((*root)["has_password"] != true || has_kept_password(id, context.keep)) {
    const Result<KeptPassword> password = keep_password(id, context.keep);
    if (!password) return refusal(password.status().message() + ": pass another --keep-dir");
    // A hash needs no TLS.
    const Result<std::string> hash = etcd::hash_password(password->text);
    if (!hash) return refusal(password->path + ": " + hash.status().message());
    change["password_hash"] = *hash;
    login = password->path;
    // The process may end before it reports the outcome.
    context.log("turning auth on at the standby; root's password is in " + login);
  }
  client::Client& client = standby.cluster().client();
  Failure failed = failure_of(client.auth_json("PUT", "/users/root", change.dump()));
  if (failed) return *failed;
  failed = failure_of(client.auth_json("PUT", "", R"({"state":"on","force":true})"));
  // If the response was lost, the repeated request needs a login.
  if (failed && failed->kind != client::ErrorKind::kUnauthenticated) return *failed;
  return login;
}

// Returns true if the keyspace has auth on, unlike `default`, which its copy otherwise follows.
bool is_secured_alone(const SideOptions& keyspace) {
  const client::Result<Side> home = Side::open(options_of_default(keyspace));
  return home && !home->status().auth_on;
}

// `flag` begins the flags for the standby.
Error close_side(const SideOptions& from, const SideOptions& to, const char* flag, bool is_part,
                 Error why) {
  client::Result<Side> standby = Side::open(to);
  if (!standby) return etcd::is_transient(standby.error()) ? standby.error() : why;
  const kv::MirrorSide its = standby->status();
  if (!its.follows() || kv::is_empty_copy(its) || its.auth_on ||
      (its.peer.own_rules && from.etcd->allows_open_standby))
    return why;
  const client::Result<bool> must_close =
      from.is_etcd ? is_secured_etcd(from, its.peer) : is_secured_kvstore(from, its.peer, why);
  if (!must_close && etcd::is_transient(must_close.error())) return must_close.error();
  if (!must_close || !*must_close || (is_part && !is_secured_alone(from))) return why;

  if (why.code == "open_standby")
    why.message = "the source has auth on, and this copy has its own users";
  const client::Result<std::string> login = turn_auth_on(*standby, *from.etcd);
  if (!login) {
    // Before its base, a store without root cannot get one, so a retry would not help.
    Error error = its.role == kv::MirrorRole::kCopying ? why : login.error();
    error.message = fmt::format("{}. The standby serves anyone, and its auth is not on yet: {}",
                                why.message, login.error().message);
    return error;
  }
  why.code = "standby_closed";
  why.message += fmt::format(
      ". The standby now has auth on too. To continue, {0} root's login for the source, and "
      "{1}-user root {1}-password-file {2}",
      is_part ? "give this keyspace a mirror of its own, with" : "pass", flag, *login);
  if (its.peer.own_rules)
    why.message += ". For an open copy, run 'auth off' there, and pass --allow-open-standby";
  return why;
}

}  // namespace

Error close_open_standby(const SideOptions& from, const SideOptions& to, bool is_part, Error why) {
  Error error = close_side(from, to, "--to", is_part, why);
  if (from.is_etcd || error.message != why.message) return error;
  return close_side(/*from=*/to, /*to=*/from, "--from", is_part, std::move(why));
}

}  // namespace kvstore::mirror
