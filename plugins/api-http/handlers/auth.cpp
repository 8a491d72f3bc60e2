// Routes for users, roles, sessions and service keys. Each one calls a single control verb, which
// validates the values of the fields.
#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/utf8.hpp>

#include <nlohmann/json.hpp>

#include "context.hpp"
#include "handlers/json_body.hpp"
#include "handlers/kv_common.hpp"
#include "handlers/routes.hpp"
#include "text/percent.hpp"
#include "text/scalar.hpp"

namespace kvstore::http {
namespace {

using nlohmann::json;

std::string decode_name(std::string_view segment) {
  std::string name;
  if (!percent_decode(segment, &name)) {
    throw bad_request("a name in the path has a malformed % escape");
  }
  if (!sdk::is_utf8(name)) throw bad_request("a name in the path is not UTF-8");
  return name;
}

// Builds and runs the verb of one request.
class AuthCall {
 public:
  // `known` lists the query parameters of the route.
  AuthCall(Context& context, const Request& request, const ExchangePtr& exchange,
           std::initializer_list<std::string_view> known = {})
      : context_(context), request_(request), exchange_(exchange), params_(request.query, known) {}

  const Params& params() const { return params_; }

  // Takes the arguments from the body. Call it before the functions that add arguments.
  AuthCall& body(std::initializer_list<std::string_view> known) {
    arguments_ = parse_document(request_, known);
    return *this;
  }
  AuthCall& set(const std::string& field, json value) {
    arguments_[field] = std::move(value);
    return *this;
  }
  // These add the first and the last variable segment of the path.
  AuthCall& name() {
    return set("name", decode_name(request_.tail.substr(0, request_.tail.find('/'))));
  }
  AuthCall& role() {
    return set("role", decode_name(request_.tail.substr(request_.tail.rfind('/') + 1)));
  }

  void run(const char* verb) {
    context_.engine->control(exchange_, make_call(context_, request_, params_), verb,
                             arguments_.dump(), [exchange = exchange_](const kvs_result& result) {
                               Response response = document_response(result);
                               response.set_header("Cache-Control", "no-store");
                               exchange->respond(std::move(response));
                             });
  }

 private:
  Context& context_;
  const Request& request_;
  const ExchangePtr& exchange_;
  const Params params_;
  json arguments_ = json::object();
};

void handle_auth_status(Context& context, const Request& request, const ExchangePtr& exchange) {
  AuthCall(context, request, exchange).run("auth.status");
}

void handle_auth_set(Context& context, const Request& request, const ExchangePtr& exchange) {
  AuthCall(context, request, exchange).body({"state", "force"}).run("auth.set");
}

void handle_login(Context& context, const Request& request, const ExchangePtr& exchange) {
  AuthCall(context, request, exchange).body({"user", "password"}).run("auth.login");
}

void handle_logout(Context& context, const Request& request, const ExchangePtr& exchange) {
  AuthCall(context, request, exchange).run("auth.logout");
}

void handle_user_list(Context& context, const Request& request, const ExchangePtr& exchange) {
  AuthCall(context, request, exchange).run("auth.user.list");
}

void handle_user_get(Context& context, const Request& request, const ExchangePtr& exchange) {
  AuthCall(context, request, exchange).name().run("auth.user.get");
}

void handle_user_put(Context& context, const Request& request, const ExchangePtr& exchange) {
  AuthCall call(context, request, exchange);
  call.body({"password", "password_hash", "roles", "exists"}).name().run("auth.user.put");
}

void handle_user_delete(Context& context, const Request& request, const ExchangePtr& exchange) {
  AuthCall(context, request, exchange).name().run("auth.user.delete");
}

void handle_user_grant(Context& context, const Request& request, const ExchangePtr& exchange) {
  AuthCall(context, request, exchange).name().role().run("auth.user.grant");
}

void handle_user_revoke(Context& context, const Request& request, const ExchangePtr& exchange) {
  AuthCall(context, request, exchange).name().role().run("auth.user.revoke");
}

void handle_role_list(Context& context, const Request& request, const ExchangePtr& exchange) {
  AuthCall(context, request, exchange).run("auth.role.list");
}

void handle_role_get(Context& context, const Request& request, const ExchangePtr& exchange) {
  AuthCall(context, request, exchange).name().run("auth.role.get");
}

void handle_role_put(Context& context, const Request& request, const ExchangePtr& exchange) {
  AuthCall call(context, request, exchange);
  call.body({"permissions", "capabilities", "exists"}).name().run("auth.role.put");
}

void handle_role_delete(Context& context, const Request& request, const ExchangePtr& exchange) {
  AuthCall(context, request, exchange).name().run("auth.role.delete");
}

void handle_role_grant(Context& context, const Request& request, const ExchangePtr& exchange) {
  AuthCall call(context, request, exchange);
  call.body({"access", "key", "key_base64", "prefix", "prefix_base64", "start", "start_base64",
             "end", "end_base64", "all"});
  call.name().run("auth.role.grant");
}

void handle_role_revoke(Context& context, const Request& request, const ExchangePtr& exchange) {
  AuthCall call(context, request, exchange, {"key", "prefix", "start", "end", "all"});
  for (const std::string bound : {"key", "prefix", "start", "end"}) {
    if (const std::string* bytes = call.params().text(bound)) {
      call.set(bound + "_base64", sdk::base64_encode(*bytes));
    }
  }
  if (call.params().boolean("all", false)) call.set("all", true);
  call.name().run("auth.role.revoke");
}

void handle_key_list(Context& context, const Request& request, const ExchangePtr& exchange) {
  AuthCall call(context, request, exchange, {"user"});
  if (const std::string* user = call.params().text("user")) {
    if (!sdk::is_utf8(*user)) throw bad_request("parameter \"user\" is not UTF-8");
    call.set("user", *user);
  }
  call.run("auth.key.list");
}

void handle_key_create(Context& context, const Request& request, const ExchangePtr& exchange) {
  AuthCall(context, request, exchange).body({"user", "label", "ttl_ms"}).run("auth.key.create");
}

void handle_key_delete(Context& context, const Request& request, const ExchangePtr& exchange) {
  const auto id = parse_unsigned(request.tail);
  if (!id || *id == 0) throw bad_request("the id in the path must be a positive integer");
  AuthCall(context, request, exchange).set("id", *id).run("auth.key.delete");
}

}  // namespace

void add_auth_routes(Router* router) {
  const auto plain = [](Method method, const char* path, const char* name, Route::Handler handler) {
    return Route{method, path, RouteClass::kWaiting, name, handler};
  };
  const auto with_body = [](Route route) {
    route.body_bytes_max = kDocumentBytesMax;
    route.check_head = check_is_json;
    return route;
  };
  // Anyone may try to log in, so logins must not take the few slots of administrative requests.
  Route login =
      with_body({Method::kPost, "/api/v1/auth/login", RouteClass::kData, "login", handle_login});
  login.is_anonymous = true;
  router->add(login);

  constexpr Method kGet = Method::kGet, kPut = Method::kPut, kPost = Method::kPost;
  constexpr Method kDelete = Method::kDelete;
  const char* const user = "/api/v1/auth/users/{name}";
  const char* const user_role = "/api/v1/auth/users/{name}/roles/{role}";
  const char* const role = "/api/v1/auth/roles/{name}";
  const char* const permissions = "/api/v1/auth/roles/{name}/permissions";
  for (const Route& route : {
           plain(kGet, "/api/v1/auth", "auth_status", handle_auth_status),
           with_body(plain(kPut, "/api/v1/auth", "auth_set", handle_auth_set)),
           plain(kPost, "/api/v1/auth/logout", "logout", handle_logout),
           plain(kGet, "/api/v1/auth/users", "user_list", handle_user_list),
           plain(kGet, user, "user_get", handle_user_get),
           with_body(plain(kPut, user, "user_put", handle_user_put)),
           plain(kDelete, user, "user_delete", handle_user_delete),
           plain(kPut, user_role, "user_grant", handle_user_grant),
           plain(kDelete, user_role, "user_revoke", handle_user_revoke),
           plain(kGet, "/api/v1/auth/roles", "role_list", handle_role_list),
           plain(kGet, role, "role_get", handle_role_get),
           with_body(plain(kPut, role, "role_put", handle_role_put)),
           plain(kDelete, role, "role_delete", handle_role_delete),
           with_body(plain(kPost, permissions, "role_grant", handle_role_grant)),
           plain(kDelete, permissions, "role_revoke", handle_role_revoke),
           plain(kGet, "/api/v1/auth/keys", "service_key_list", handle_key_list),
           with_body(plain(kPost, "/api/v1/auth/keys", "service_key_create", handle_key_create)),
           plain(kDelete, "/api/v1/auth/keys/{id}", "service_key_delete", handle_key_delete),
       }) {
    router->add(route);
  }
}

}  // namespace kvstore::http
