#include "credentials.hpp"

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <thread>

#include <kvstore/sdk/text/json.hpp>
#include <kvstore/sdk/text/secret.hpp>

#include "client_impl.hpp"

namespace kvstore::client {
namespace {

constexpr size_t kTokenBytesMax = 16384;
// A longer session is renewed as if it had this length.
constexpr uint64_t kSessionMsMax = uint64_t{24} * 3600 * 1000;
constexpr std::chrono::milliseconds kLoginWaitInterval{50};

// The token becomes part of a header line.
bool is_token(std::string_view text) {
  return !text.empty() && text.size() <= kTokenBytesMax &&
         std::ranges::all_of(text, [](char c) { return c > ' ' && c <= '~'; });
}

Result<std::string> secret_in(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  std::string text(2 * kTokenBytesMax, '\0'), problem;
  file.read(text.data(), static_cast<std::streamsize>(text.size()));
  if (!file.is_open() || file.bad())
    return invalid_argument("cannot read the credential in " + path + ": " +
                            std::generic_category().message(errno));
  text.resize(static_cast<size_t>(file.gcount()));
  const auto secret = sdk::parse_secret(text, &problem);
  if (!secret) return invalid_argument(path + " " + problem);
  return std::string(*secret);
}

}  // namespace

Result<std::shared_ptr<Credentials>> Credentials::create(const ClientOptions& options) {
  const bool has_password = !options.password.empty() || !options.password_file.empty();
  const bool has_user = !options.user.empty() || has_password;
  const bool has_token = !options.token.empty() || !options.token_file.empty();
  if (!has_user && !has_token) return std::shared_ptr<Credentials>();
  if (has_user && has_token) return invalid_argument("give a token or a user, not both");
  if (has_user && (options.user.empty() || !has_password))
    return invalid_argument("a login needs both a user and a password");
  auto out = std::make_shared<Credentials>();
  out->user_ = options.user;
  const std::string& path = has_user ? options.password_file : options.token_file;
  std::string secret = has_user ? options.password : options.token;
  if (secret.empty()) {
    const auto found = secret_in(path);
    if (!found) return found.error();
    secret = has_user ? *found : sdk::trim(*found);
  }
  if (auto error = out->set_secret(secret)) return *error;
  // A pipe can be read only once.
  if (std::error_code ignored; std::filesystem::is_regular_file(path, ignored))
    out->file_ = std::filesystem::absolute(path, ignored);
  return out;
}

std::optional<Error> Credentials::set_secret(std::string_view text) {
  if (!has_password()) {
    if (!is_token(text))
      return invalid_argument("the token must be 1 to 16384 visible ASCII characters");
    token_.text = text;
    return std::nullopt;
  }
  try {
    login_document_ = Json{{"user", user_}, {"password", text}}.dump();
  } catch (const Json::type_error&) {
    return invalid_argument("the user and the password must be UTF-8");
  }
  return std::nullopt;
}

void Credentials::follow_file() {
  if (!follows_file()) return;
  read_at_ = std::chrono::steady_clock::now();
  // The file may be half replaced.
  if (const auto found = secret_in(file_))
    static_cast<void>(set_secret(has_password() ? *found : sdk::trim(*found)));
}

std::string Credentials::login_document() {
  const std::lock_guard lock(mutex_);
  follow_file();
  return login_document_;
}

std::optional<std::string> Credentials::await_change(const std::string& rejected_document,
                                                     TimePoint deadline,
                                                     const CancelState* cancel) {
  while (follows_file() && std::chrono::steady_clock::now() + kLoginWaitInterval < deadline &&
         (cancel == nullptr || !cancel->is_cancelled())) {
    std::this_thread::sleep_for(kLoginWaitInterval);
    if (std::string document = login_document(); document != rejected_document) return document;
  }
  return std::nullopt;
}

Credentials::State Credentials::acquire(TimePoint deadline, const CancelState* cancel) {
  std::unique_lock lock(mutex_);
  while (true) {
    const TimePoint now = std::chrono::steady_clock::now();
    if (!has_password() && now >= read_at_ + std::chrono::seconds(1)) follow_file();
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

bool Credentials::discard(const std::string& token) {
  const std::lock_guard lock(mutex_);
  if (has_password() && token_.text == token) token_ = {};
  follow_file();
  return token_.text != token;
}

}  // namespace kvstore::client
