// A client's token, or its password and the current session.
#pragma once

#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

#include <kvstore/client/result.hpp>
#include <kvstore/client/types.hpp>

#include "cancel.hpp"

namespace kvstore::client {

inline constexpr const char* kLoginPath = "/api/v1/auth/login";

// Thread-safe.  Threads share one session, and only one of them logs in at a time.
class Credentials {
 public:
  using TimePoint = std::chrono::steady_clock::time_point;

  struct State {
    Token token;               // empty: there is none, or it has expired
    bool must_log_in = false;  // the caller must log in and then call finish_login()
  };

  // Returns null if the options have no credential.  Errors: kInvalidArgument.
  static Result<std::shared_ptr<Credentials>> create(const ClientOptions& options);

  bool has_password() const { return !user_.empty(); }
  bool follows_file() const { return !file_.empty(); }
  // The body of a login request.
  std::string login_document();
  // Waits for the password file to change, and returns the next login document if it does.
  std::optional<std::string> await_change(const std::string& rejected_document, TimePoint deadline,
                                          const CancelState* cancel);

  // Without a token, waits for the login of another thread until `deadline` or cancellation.
  State acquire(TimePoint deadline, const CancelState* cancel);
  // `response` is the body of a successful login, or empty.  Returns the new token if it has one.
  std::optional<Token> finish_login(std::string_view response);
  // Reports a token that a server has rejected.  Returns true if the next request has another.
  bool discard(const std::string& token);

 private:
  // These require mutex_.  They change nothing after an error.
  std::optional<Error> set_secret(std::string_view text);
  void follow_file();

  std::string user_, file_;
  std::mutex mutex_;
  std::string login_document_;
  TimePoint read_at_;
  std::condition_variable changed_;
  Token token_;
  TimePoint renew_at_ = TimePoint::max(), expires_at_ = TimePoint::max();
  std::optional<TimePoint> login_started_;  // set while a thread logs in
};

}  // namespace kvstore::client
