#include "host/issuers/issuers.hpp"

#include <algorithm>

#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/json.hpp>

#include <Poco/Crypto/Crypto.h>
#include <fmt/format.h>
#include <nlohmann/json.hpp>

namespace kvstore::host::issuers {
namespace {

using node::runtime::OutsideToken;

constexpr size_t kTokenBytesMax = 16 << 10;
// The issuer's clock may be ahead of this node's.
constexpr double kClockSkewSeconds = 60;
// The year 9999, so that any time fits into milliseconds.
constexpr double kSecondsMax = 253'402'300'799;

Status bad_token(const std::string& why) {
  return {Code::kUnauthenticated, "the token " + why, Reason::kInvalidToken};
}

// Returns something other than an object if the part is malformed.
nlohmann::json decode_part(Bytes part) {
  std::string text;
  if (!sdk::base64url_decode(part, &text)) return nullptr;
  return sdk::parse_json<nlohmann::json>(text, {.depth_max = 8, .elements_max = 1024});
}

void add_claims(const std::string& name, const nlohmann::json& value, OutsideToken* out) {
  if (value.is_object()) {
    for (const auto& [key, member] : value.items()) add_claims(name + '.' + key, member, out);
  } else if (value.is_array()) {
    for (const nlohmann::json& member : value) add_claims(name, member, out);
  } else {
    out->claims.emplace(name, value.is_string() ? value.get<std::string>() : value.dump());
  }
}

// RFC 7519, section 4.1.  The signature is already verified.
Result<OutsideToken> read_claims(nlohmann::json& claims, const IssuerConfig& issuer,
                                 uint64_t wall_ms) {
  OutsideToken out{issuer.url, claims["sub"].is_string() ? claims["sub"] : ""};
  for (const auto& [name, value] : claims.items()) add_claims(name, value, &out);
  if (!out.claims.contains({"aud", issuer.audience}))
    return bad_token(fmt::format("is not for the audience '{}'", issuer.audience));
  if (out.subject.empty() || !claims["exp"].is_number())
    return bad_token("lacks the claim 'sub' or 'exp'");
  out.expires_ms = static_cast<uint64_t>(std::clamp<double>(claims["exp"], 0, kSecondsMax) * 1000);
  if (wall_ms >= out.expires_ms) return bad_token("has expired: get a new one");
  const double latest = static_cast<double>(wall_ms) / 1000 + kClockSkewSeconds;
  if (claims.contains("nbf") && !(claims["nbf"].is_number() && claims["nbf"] <= latest))
    return bad_token("is not valid yet: check the clocks");
  return out;
}

}  // namespace

Status Issuers::load(const Config& config) {
  // Never undone: with its last key, Poco would unload the algorithms that TLS uses too.
  if (!config.auth.issuers.empty()) Poco::Crypto::initializeCrypto();
  for (const IssuerConfig& one : config.auth.issuers) {
    const std::string name = fmt::format("auth.issuers.{}.", issuers_.size());
    const auto has_url = [&](const Issuer& other) { return other.config().url == one.url; };
    if (std::ranges::any_of(issuers_, has_url))
      return invalid(name + "url: an earlier issuer has this URL");
    if (Status s = issuers_.emplace_back(one, config.data_dir).load(); !s.ok())
      return invalid(name + s.message());
  }
  return Status();
}

void Issuers::start(const kvs_metrics* metrics) {
  if (issuers_.empty()) return;
  failing_gauge_ = {metrics, KVS_METRIC_GAUGE, "kvstore_auth_issuers_failing",
                    "Outside issuers whose keys the node cannot refresh.", ""};
  failing_gauge_.set(0);
  for (Issuer& issuer : issuers_) issuer.start(std::bind_front(&Issuers::count_failing, this));
}

void Issuers::count_failing(bool is_failing) {
  const std::lock_guard lock(mutex_);
  failing_gauge_.set(is_failing ? ++failing_ : --failing_);
}

Result<OutsideToken> Issuers::check(Bytes token, uint64_t wall_ms) {
  if (token.size() > kTokenBytesMax)
    return bad_token(fmt::format("is longer than {} bytes", kTokenBytesMax));
  const size_t first = token.find('.'), last = token.rfind('.');
  nlohmann::json header = decode_part(token.substr(0, first));
  nlohmann::json claims = decode_part(token.substr(first + 1, last - first - 1));
  if (!header.is_object() || !claims.is_object() || header.contains("crit"))
    return bad_token("is not a JSON Web Token that this node can read");
  const auto issuer = std::ranges::find_if(
      issuers_, [&](const Issuer& one) { return claims["iss"] == one.config().url; });
  if (issuer == issuers_.end()) return bad_token("is not from an issuer in auth.issuers");
  const std::string key_id = header["kid"].is_string() ? header["kid"] : "";
  if (Status s = issuer->verify(std::string(token), key_id); !s.ok()) return s;
  return read_claims(claims, issuer->config(), wall_ms);
}

}  // namespace kvstore::host::issuers
