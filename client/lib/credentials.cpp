#include "credentials.hpp"

#include <algorithm>

#include <kvstore/sdk/text/json.hpp>

#include "json.hpp"

namespace kvstore::client {
namespace {

constexpr size_t kTokenBytesMax = 4096;
// A longer session is renewed as if it had this length.
constexpr uint64_t kSessionMsMax = uint64_t{24} * 3600 * 1000;
constexpr std::chrono::milliseconds kLoginWaitInterval{50};

// The token becomes part of a header line.
bool is_token(std::string_view text) {
  return !text.empty() && text.size() <= kTokenBytesMax &&
         std::ranges::all_of(text, [](char c) { return c > ' ' && c <= '~'; });
}

Error invalid_credential(const char* message) {
  return {ErrorKind::kInvalidArgument, "invalid_argument", message};
}

}  // namespace

Result<std::shared_ptr<Credentials>> Credentials::create(const ClientOptions& options) {
  const bool has_user = !options.user.empty() || !options.password.empty();
  if (!has_user && options.token.empty()) return std::shared_ptr<Credentials>();
  auto out = std::make_shared<Credentials>();
  if (!has_user) {
    if (!is_token(options.token)) {
      return invalid_credential("the token must be 1 to 4096 visible ASCII characters");
    }
    out->token_.text = options.token;
    return out;
  }
  if (!options.token.empty()) return invalid_credential("give a token or a user, not both");
  if (options.user.empty() || options.password.empty()) {
    return invalid_credential("a login needs both a user and a password");
  }
  try {
    out->login_document_ = Json{{"user", options.user}, {"password", options.password}}.dump();
  } catch (const Json::type_error&) {
    return invalid_credential("the user and the password must be UTF-8");
  }
  return out;
}

Credentials::State Credentials::acquire(TimePoint deadline, const CancelState* cancel) {
  std::unique_lock lock(mutex_);
  while (true) {
    const TimePoint now = std::chrono::steady_clock::now();
    if (now >= expires_at_) token_ = {};
    if (!login_started_ && (token_.text.empty() || now >= renew_at_)) {
      login_started_ = now;
      return {token_, true};
    }
    if (!token_.text.empty() || now >= deadline || (cancel != nullptr && cancel->is_cancelled())) {
      return {token_, false};
    }
    changed_.wait_until(lock, std::min<TimePoint>(deadline, now + kLoginWaitInterval));
  }
}

std::optional<Token> Credentials::finish_login(std::string_view response) {
  const Json document = sdk::parse_json<Json>(response);
  const Token token{get_string(document, "token"), get_number(document, "expires_ms")};
  const std::chrono::milliseconds ttl(std::min(get_number(document, "ttl_ms"), kSessionMsMax));
  const std::lock_guard lock(mutex_);
  const TimePoint started = *login_started_;
  login_started_.reset();
  changed_.notify_all();
  if (!is_token(token.text)) {
    // The old token may still be valid.  Try again after half of its remaining time.
    if (!token_.text.empty()) renew_at_ = started + (expires_at_ - started) / 2;
    return std::nullopt;
  }
  token_ = token;
  renew_at_ = started + ttl * 3 / 4;
  expires_at_ = started + ttl;
  return token;
}

void Credentials::discard(const std::string& token) {
  const std::lock_guard lock(mutex_);
  if (token_.text == token) token_ = {};
}

}  // namespace kvstore::client
