#include "runtime/auth/authenticator.hpp"

#include <algorithm>
#include <atomic>
#include <utility>
#include <vector>

#include <kvstore/sdk/text/auth_scheme.hpp>
#include <kvstore/sdk/text/base64.hpp>

#include <fmt/format.h>

#include "base/codec.hpp"
#include "plugin/slice.hpp"
#include "runtime/auth/passwords.hpp"
#include "runtime/auth/tokens.hpp"
#include "seal/sha256.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr Bytes kUserPrincipal = "user:";
constexpr size_t kBasicBytesMax =
    (kv::auth::kNameBytesMax + 1 + kv::auth::kPasswordBytesMax + 2) / 3 * 4;
// A session is extended at most this often per lifetime, so most calls take no lock.
constexpr uint64_t kExtensionsPerLifetime = 16;

struct CachedCredential {
  uint64_t authenticator = 0;
  std::string text;
  std::string host;     // for a password: it is remembered only for its network
  uint64_t delays = 0;  // for a password: PasswordAttempts::delays()
  uint64_t expires_ms = 0;
  kv::auth::Caller caller;
  const char* via = "";
};

CachedCredential& cache_slot(Bytes text, Bytes host) {
  thread_local std::vector<CachedCredential> slots(Authenticator::kCacheSlots);
  const std::hash<Bytes> hash;
  return slots[(hash(text) ^ hash(host)) % slots.size()];
}

uint64_t next_authenticator_serial() {
  static std::atomic<uint64_t> last{0};
  return ++last;
}

Identified unidentified(std::string message, Reason reason, bool may_become_valid = false) {
  Identified out;
  out.status = {Code::kUnauthenticated, std::move(message), reason};
  out.may_become_valid = may_become_valid;
  return out;
}

Identified foreign_token(bool may_become_valid = false) {
  return unidentified("the token is malformed or was not issued by this cluster",
                      Reason::kInvalidToken, may_become_valid);
}

Identified wrong_password() {
  return unidentified("the user name or the password is wrong", Reason::kLoginFailed);
}

// Looks up the user of an authentic credential.
Identified identify_caller(const kv::auth::Rules& rules, kv::auth::Caller caller, const char* via) {
  Identified out;
  const Result<const kv::auth::User*> user = rules.authenticate(caller);
  if (!user) return unidentified(user.status().message(), Reason::kInvalidToken, true);
  out.user = *user;
  out.caller = caller;
  out.caller.rules_revision = rules.revision();
  out.via = via;
  return out;
}

Identified identify_principal(const kv::auth::Rules& rules, Bytes principal) {
  if (!principal.starts_with(kUserPrincipal)) return {};
  const Bytes name = principal.substr(kUserPrincipal.size());
  if (const kv::auth::User* user = rules.user(name))
    return identify_caller(rules, {.user = user->number}, "certificate");
  return unidentified(fmt::format("the client certificate is for the user '{}', who does not exist",
                                  name.substr(0, kv::auth::kNameBytesMax)),
                      Reason::kNone, true);
}

}  // namespace

std::string basic_credential(Bytes user, Bytes password) {
  return "Basic " + sdk::base64_encode(std::string(user).append(":").append(password));
}

Authenticator::Authenticator(Parts parts, uint64_t hash_cost)
    : parts_(std::move(parts)),
      serial_(next_authenticator_serial()),
      fingerprint_key_(secure_random(kv::auth::kSecretBytes)),
      unknown_user_hash_(make_hash_setting(hash_cost, parts_.etcd_passwords)) {}

Identified Authenticator::identify(const kv::auth::Rules& rules, const kvs_call& call) {
  const Bytes text = plugin::to_bytes(call.credential);
  if (text.empty()) return identify_principal(rules, plugin::to_bytes(call.principal));
  const std::optional<Bytes> basic = sdk::after_scheme(text, "basic");
  if (basic && (call.flags & KVS_CALL_SECURE) == 0 && !parts_.allows_plaintext) {
    return unidentified(
        "a password needs an encrypted connection: use TLS, or set auth.allow_plaintext on the "
        "nodes",
        Reason::kTlsRequired);
  }
  const Bytes address = plugin::to_bytes(call.remote_address);
  const Bytes host = basic ? client_host(address) : Bytes();
  const uint64_t delays = basic ? parts_.attempts->delays() : 0;
  CachedCredential& slot = cache_slot(text, host);
  if (slot.authenticator == serial_ && slot.caller.rules_revision == rules.revision() &&
      slot.delays == delays && slot.host == host && secrets_equal(slot.text, text) &&
      (slot.expires_ms == 0 || parts_.wall_ms() < slot.expires_ms))
    return identify_caller(rules, slot.caller, slot.via);

  const uint64_t wall_ms = parts_.wall_ms();
  uint64_t expires_ms = 0;
  const std::optional<Bytes> session = sdk::after_scheme(text, "session");
  Identified out =
      basic ? identify_password(rules, *basic, address)
      : session
          ? identify_and_extend(rules, *session, &expires_ms)
          : identify_token(rules, sdk::after_scheme(text, "bearer").value_or(text), &expires_ms);
  if (expires_ms != 0 && wall_ms >= expires_ms)
    return unidentified("the token has expired: get a new one", Reason::kInvalidToken);
  // The size limit excludes a credential that is padded with spaces.
  if (out.status.ok() && text.size() < 2 * kBasicBytesMax)
    slot = {serial_, std::string(text), std::string(host), delays, expires_ms, out.caller, out.via};
  return out;
}

Identified Authenticator::identify_and_extend(const kv::auth::Rules& rules, Bytes token,
                                              uint64_t* expires_ms) {
  Identified out = identify_token(rules, token, expires_ms);
  if (*expires_ms == 0 || !token.starts_with(kSessionPrefix)) return out;
  const uint64_t id = read_be64(seal::sha256(token).data()), wall_ms = parts_.wall_ms();
  *expires_ms = std::max(*expires_ms, sessions_.expires_ms(id));
  if (!out.status.ok() || wall_ms >= *expires_ms) return out;
  const uint64_t step_ms = parts_.session_ms / kExtensionsPerLifetime;
  if (*expires_ms + step_ms <= wall_ms + parts_.session_ms) {
    *expires_ms = wall_ms + parts_.session_ms;
    sessions_.extend({id, out.caller.user, *expires_ms});
  }
  *expires_ms -= parts_.session_ms - step_ms;  // when the next extension is due
  return out;
}

Identified Authenticator::identify_token(const kv::auth::Rules& rules, Bytes token,
                                         uint64_t* expires_ms) const {
  // A cluster's secrets never change once they exist.  From then on, a wrong tag is final.
  const std::string& secret = rules.settings().session_secret;
  const std::string cluster_id = parts_.cluster_id();
  if (secret.empty() || cluster_id.empty()) return foreign_token(has_token_format(token));
  if (token.starts_with(kServiceKeyPrefix)) return identify_key(rules, token, expires_ms);
  const std::optional<Session> session = open_session_token(token, secret, cluster_id);
  if (!session || session->expires_ms == 0 || session->generation == 0) return foreign_token();
  *expires_ms = session->expires_ms;
  return identify_caller(rules, {session->user, session->generation}, "session");
}

Identified Authenticator::identify_key(const kv::auth::Rules& rules, Bytes key,
                                       uint64_t* expires_ms) const {
  const std::optional<uint64_t> id = open_service_key(key, rules.settings().secret);
  if (!id) return foreign_token();
  const kv::auth::ServiceKey* record = rules.service_key(*id);
  if (record == nullptr)
    return unidentified("the service key was deleted", Reason::kInvalidToken, true);
  if (!secrets_equal(record->sha256, seal::sha256(key))) return foreign_token();
  *expires_ms = record->expires_ms;
  return identify_caller(rules, {.user = record->user, .service_key = *id}, "key");
}

Identified Authenticator::identify_password(const kv::auth::Rules& rules, Bytes encoded,
                                            Bytes address) {
  if (encoded.size() > kBasicBytesMax) return wrong_password();
  const std::string pair = sdk::base64_decode(encoded).value_or("");
  const size_t colon = pair.find(':');
  if (colon == 0 || colon > kv::auth::kNameBytesMax) return wrong_password();
  const Bytes name = Bytes(pair).substr(0, colon), password = Bytes(pair).substr(colon + 1);
  if (password.empty() ? !parts_.etcd_passwords : !kv::auth::is_valid_password(password))
    return wrong_password();

  const kv::auth::User* user = rules.user(name);
  const std::string hash = user != nullptr ? user->password_hash : "";
  // A login in one keyspace must not end the delay of a user of the same name in another.
  const std::string scope = parts_.group == 0 ? "" : ':' + std::to_string(parts_.group);
  // A wrong password may be the correct one of the next hash.
  PasswordAttempt attempt{client_network(address), std::string(name) + scope,
                          hmac_sha256(fingerprint_key_, hash + '\0' + pair), hash,
                          std::string(client_host(address))};
  const PasswordAttempts::Outcome outcome = parts_.attempts->begin(attempt, parts_.now_ms());
  if (outcome.kind == PasswordAttempts::Outcome::kRemembered && user != nullptr)
    return identify_caller(rules, {user->number, user->generation}, "password");
  Identified out = wrong_password();
  if (outcome.kind == PasswordAttempts::Outcome::kDelayed) {
    out.status = {Code::kBusy,
                  fmt::format("too many failed logins from this network: try again in {} ms",
                              outcome.retry_after_ms),
                  Reason::kTooManyLogins};
    out.retry_after_ms = outcome.retry_after_ms;
    return out;
  }
  out.may_become_valid = true;
  if (outcome.kind == PasswordAttempts::Outcome::kKnownWrong) return out;
  out.unverified = std::make_shared<UnverifiedPassword>(
      UnverifiedPassword{std::move(attempt), std::string(password)});
  return out;
}

bool Authenticator::verify(const UnverifiedPassword& password) {
  const std::string& hash = password.attempt.hash;
  const bool correct =
      password_matches(password.password, hash.empty() ? unknown_user_hash_ : hash) &&
      !hash.empty();
  parts_.attempts->finish(password.attempt, correct, parts_.now_ms());
  return correct;
}

}  // namespace kvstore::node::runtime
