#include "runtime/auth/auth_metrics.hpp"

#include <span>

#include <fmt/format.h>

namespace kvstore::node::runtime {
namespace {

struct RefusalLabel {
  Code code;
  Reason reason;
  const char* name;
};
constexpr RefusalLabel kRefusalLabels[] = {
    {Code::kUnauthenticated, Reason::kNone, "unauthenticated"},
    {Code::kUnauthenticated, Reason::kInvalidToken, "invalid_token"},
    {Code::kUnauthenticated, Reason::kLoginFailed, "login_failed"},
    {Code::kUnauthenticated, Reason::kTlsRequired, "tls_required"},
    {Code::kBusy, Reason::kTooManyLogins, "too_many_logins"},
    {Code::kDenied, Reason::kNone, "permission_denied"},
};

void count_by_reason(std::span<const plugin::Metric, std::size(kRefusalLabels)> series, Code code,
                     Reason reason) {
  for (size_t i = 0; i < series.size(); ++i) {
    if (kRefusalLabels[i].code == code && kRefusalLabels[i].reason == reason) series[i].add(1);
  }
}

}  // namespace

AuthMetrics::AuthMetrics(const kvs_metrics* metrics) {
  const auto counter = [metrics](const char* name, const char* help, const std::string& labels) {
    return plugin::Metric(metrics, KVS_METRIC_COUNTER, name, help, labels);
  };
  for (size_t i = 0; i < refused_.size(); ++i) {
    const std::string labels = fmt::format(R"(reason="{}")", kRefusalLabels[i].name);
    refused_[i] = counter("kvstore_auth_refused_total",
                          "Requests refused by authentication or authorization.", labels);
    would_refuse_[i] = counter("kvstore_auth_would_refuse_total",
                               "Requests allowed only because auth is set to observe.", labels);
  }
  const char* logins = "Calls of auth.login.";
  logins_ok_ = counter("kvstore_auth_logins_total", logins, R"(result="ok")");
  logins_failed_ = counter("kvstore_auth_logins_total", logins, R"(result="failed")");
  hashes_ = counter("kvstore_auth_password_hashes_total", "Password hashes computed.", "");
}

void AuthMetrics::refused(Code code, Reason reason) const {
  if (code != Code::kOk) count_by_reason(refused_, code, reason);
}

void AuthMetrics::would_refuse(const Status& why) const {
  if (!why.ok()) count_by_reason(would_refuse_, why.code(), why.reason());
}

void AuthMetrics::login(const Status& result) const {
  (result.ok() ? logins_ok_ : logins_failed_).add(1);
}

}  // namespace kvstore::node::runtime
