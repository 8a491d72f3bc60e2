// Client calls for sessions, users, roles and service keys.
#include <kvstore/sdk/text/json.hpp>

#include "client_impl.hpp"
#include "credentials.hpp"

namespace kvstore::client {

Result<Token> Client::token() {
  Credentials* const credentials = impl_->credentials();
  if (credentials == nullptr) return Token{};
  const Credentials::State state = impl_->acquire_token();
  if (!state.must_log_in) {
    if (!state.token.text.empty()) return state.token;
    return Error{ErrorKind::kUnreachable, "timeout", "the login did not complete in time"};
  }
  const auto response =
      impl_->run_text(read_call(kLoginPath, "POST"), credentials->login_document());
  if (auto token = credentials->finish_login(response ? response->http.body : "")) return *token;
  if (!state.token.text.empty()) return state.token;
  return response ? malformed(*response, "login result") : response.error();
}

Result<std::string> Client::auth_json(const std::string& method, const std::string& path,
                                      std::string_view document) {
  return request_json(method, kApi + "/auth" + path, document);
}

Result<std::string> Client::namespaces_json(const std::string& method, const std::string& path,
                                            std::string_view document) {
  return request_json(method, kApi + "/namespaces" + path, document);
}

Result<std::string> Client::request_json(const std::string& method, const std::string& target,
                                         std::string_view document) {
  Call call = method == "GET" ? read_call(target) : write_call(method, target);
  call.reads_copy = target.starts_with(kApi + "/auth") || target.starts_with(kApi + "/namespaces");
  // POST creates sessions and service keys.
  const Json fields = sdk::parse_json<Json>(document);
  call.request.has_secret = method == "POST" || !get_string(fields, "password").empty() ||
                            !get_string(fields, "password_hash").empty();
  auto response = document.empty() ? impl_->run(call) : impl_->run_text(call, document);
  if (!response) return response.error();
  if (!sdk::parse_json<Json>(response->http.body).is_object()) {
    return malformed(*response, "JSON object");
  }
  return std::move(response->http.body);
}

}  // namespace kvstore::client
