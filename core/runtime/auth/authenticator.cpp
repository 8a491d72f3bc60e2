#include "runtime/auth/authenticator.hpp"

#include <algorithm>
#include <atomic>
#include <utility>
#include <vector>

#include <kvstore/sdk/text/auth_scheme.hpp>
#include <kvstore/sdk/text/base64.hpp>

#include <fmt/format.h>

#include "base/codec.hpp"
#include "kv/auth/directory.hpp"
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

// An issuer may withdraw its key, so its tokens are verified again after this time.
constexpr uint64_t kOutsideTokenCacheMs = 10'000;
constexpr size_t kCachedBytesMax = 16 << 10;
// Every credential has its secret, or a signature, in this many bytes at its end.
constexpr size_t kTailBytes = 128;

struct CachedCredential {
  uint64_t authenticator = 0;
  std::string text;
  std::string host;     // for a password: it is remembered only for its network
  uint64_t delays = 0;  // for a password: PasswordAttempts::delays()
  uint64_t expires_ms = 0;
  uint64_t home_revision = 0;
  Identified who;  // `user` may be used only if it is a subject
};

Bytes tail_of(Bytes text) {
  return text.substr(text.size() - std::min(text.size(), kTailBytes));
}

CachedCredential& cache_slot(Bytes text, Bytes host, uint64_t authenticator) {
  thread_local std::vector<CachedCredential> slots(Authenticator::kCacheSlots);
  const std::hash<Bytes> hash;
  return slots[(hash(tail_of(text)) ^ hash(host) ^ authenticator) % slots.size()];
}

// One for the process, because the password of a cluster user is remembered for all keyspaces.
Bytes fingerprint_key() {
  static const std::string key = secure_random(kv::auth::kSecretBytes);
  return key;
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

Identified of_user(const kv::auth::User* user, Identified refusal) {
  if (user != nullptr) refusal.claimed = user->name;
  return refusal;
}

Identified users_not_current() {
  Identified out;
  out.status = {Code::kUnreachable,
                "this node or this keyspace does not have the newest cluster users yet: try again"};
  out.may_become_valid = true;
  return out;
}

// Looks up the user of an authentic credential.
Identified identify_caller(const kv::auth::Rules& rules, const kv::auth::Caller& caller,
                           const char* via) {
  Identified out;
  Result<kv::auth::UserPtr> user = rules.authenticate(caller);
  if (!user) {
    out.status = user.status();
    out.may_become_valid = true;
    return of_user(rules.user_of(caller).get(), std::move(out));
  }
  out.user = std::move(*user);
  out.caller = caller;
  out.caller.rules_stamp = rules.stamp();
  out.via = via;
  return out;
}

// Returns nothing unless these rules have issued the token.  A cluster's secrets never change once
// they exist.
std::optional<Identified> identify_issued(const kv::auth::Rules& rules, Bytes cluster_id,
                                          Bytes token, uint64_t* expires_ms) {
  const kv::auth::Settings& settings = rules.settings();
  if (settings.session_secret.empty() || cluster_id.empty()) return std::nullopt;
  if (!token.starts_with(kServiceKeyPrefix)) {
    const auto session = open_session_token(token, settings.session_secret, cluster_id);
    if (!session || session->expires_ms == 0 || session->generation == 0) return std::nullopt;
    *expires_ms = session->expires_ms;
    return identify_caller(rules, {session->user, session->generation}, "session");
  }
  const std::optional<uint64_t> id = open_service_key(token, settings.secret);
  if (!id) return std::nullopt;
  const kv::auth::ServiceKey* record = rules.service_key(*id);
  if (record == nullptr) {
    return unidentified(fmt::format("the service key {} was deleted", *id), Reason::kInvalidToken,
                        true);
  }
  if (!secrets_equal(record->sha256, seal::sha256(token))) return std::nullopt;
  *expires_ms = record->expires_ms;
  return identify_caller(rules, {.user = record->user, .service_key = *id}, "key");
}

// The number depends on neither the token nor the node, so leases and retries survive a renewal.
Identified identify_matches(const kv::auth::Rules& rules, const OutsideToken& token) {
  kv::auth::Caller caller;
  const auto has_claim = [&](const kv::auth::Claim& claim) { return token.claims.contains(claim); };
  for (const auto& [name, user] : rules.users()) {
    if (user->issuer == token.issuer && std::ranges::all_of(user->claims, has_claim))
      caller.matched.push_back(user->number);
  }
  if (caller.matched.empty()) {
    return unidentified(
        "the token is valid, but no user has its claims: see 'kvstore-client user add --issuer'",
        Reason::kInvalidToken, true);
  }
  if (caller.matched.size() > kv::auth::kMatchedUsersMax) {
    return unidentified(
        fmt::format("the token has the claims of more than {} users", kv::auth::kMatchedUsersMax),
        Reason::kInvalidToken, true);
  }
  const std::string hash =
      hmac_sha256(rules.settings().secret, token.issuer + '\0' + token.subject);
  caller.user = kv::auth::kFirstSubjectId + read_be64(hash.data()) % kv::auth::kFirstSubjectId;
  return identify_caller(rules, caller, "issuer");
}

}  // namespace

// The rules in which a credential may be found: the keyspace's own, and those of `default`.
class Authenticator::Realms {
 public:
  Realms(const kv::auth::Rules& rules, const Home* copy)
      : own(rules), home(rules.admits_cluster_users() ? copy : nullptr), copy_(copy) {}

  bool is_keyspace() const { return copy_ != nullptr; }
  uint64_t home_revision() const { return copy_ != nullptr ? copy_->rules->revision() : 0; }
  // Returns true if a refusal may be wrong, and no read barrier of the keyspace would tell.
  bool may_lack_users() const {
    const kv::auth::DirectoryState& directory = own.directory_state();
    return is_keyspace() && own.is_unified() &&
           (home_revision() < directory.version || directory.first_id == 0);
  }

  // Turns a user of `home` into the cluster user of the keyspace.
  Identified admit(Identified who) const {
    if (!who.status.ok()) return who;
    kv::auth::Caller& caller = who.caller;
    const auto convert = [this](uint64_t& id) { id = kv::auth::cluster_id_of(*home->rules, id); };
    std::ranges::for_each(caller.matched, convert);
    if (caller.matched.empty()) convert(caller.user);
    Identified out = identify_caller(own, caller, who.via);
    const bool may_be_new = own.directory_state().version < home_revision();
    return out.status.code() == Code::kUnauthenticated && may_be_new ? users_not_current() : out;
  }

  Identified identify_principal(Bytes principal) const {
    if (!principal.starts_with(kUserPrincipal)) return {};
    const Bytes name =
        principal.substr(kUserPrincipal.size()).substr(0, kv::auth::kNameBytesMax + 1);
    const kv::auth::User* user = own.user_named(name);
    if (user != nullptr && kv::auth::is_local_id(user->number))
      return identify_caller(own, {.user = user->number}, "certificate");
    if (const kv::auth::User* listed = home != nullptr ? home->rules->user(name) : nullptr)
      return admit(identify_caller(*home->rules, {.user = listed->number}, "certificate"));
    Identified out = unidentified(
        fmt::format("the client certificate is for the user '{}', who does not exist", name),
        Reason::kNone, true);
    out.claimed = name;
    return out;
  }

  const kv::auth::Rules& own;
  const Home* const home;  // null unless the keyspace admits cluster users

 private:
  const Home* const copy_;
};

std::string basic_credential(Bytes user, Bytes password) {
  return "Basic " + sdk::base64_encode(std::string(user).append(":").append(password));
}

Authenticator::Authenticator(Parts parts, uint64_t hash_cost)
    : parts_(std::move(parts)),
      serial_(next_authenticator_serial()),
      unknown_user_hash_(make_hash_setting(hash_cost, parts_.etcd_passwords)) {}

Identified Authenticator::identify(const kv::auth::Rules& rules, const kvs_call& call,
                                   const Home* home) {
  const Realms realms(rules, home);
  const Bytes text = plugin::to_bytes(call.credential);
  Identified out = text.empty() ? realms.identify_principal(plugin::to_bytes(call.principal))
                                : identify_credential(realms, call, text);
  if (out.status.code() == Code::kUnauthenticated && !out.unverified && realms.may_lack_users())
    return users_not_current();
  return out;
}

Identified Authenticator::identify_credential(const Realms& realms, const kvs_call& call,
                                              Bytes text) {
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
  CachedCredential& slot = cache_slot(text, host, serial_);
  if (slot.authenticator == serial_ && slot.who.caller.rules_stamp == realms.own.stamp() &&
      slot.home_revision == realms.home_revision() && slot.delays == delays && slot.host == host &&
      secrets_equal(tail_of(slot.text), tail_of(text)) && slot.text == text &&
      (slot.expires_ms == 0 || parts_.wall_ms() < slot.expires_ms))
    return slot.who.token ? slot.who : identify_caller(realms.own, slot.who.caller, slot.who.via);

  const uint64_t wall_ms = parts_.wall_ms();
  uint64_t expires_ms = 0;
  const std::optional<Bytes> session = sdk::after_scheme(text, "session");
  Identified out =
      basic ? identify_password(realms, *basic, address)
      : session
          ? identify_and_extend(realms, *session, &expires_ms)
          : identify_token(realms, sdk::after_scheme(text, "bearer").value_or(text), &expires_ms);
  if (expires_ms != 0 && wall_ms >= expires_ms) {
    return of_user(out.user.get(),
                   unidentified("the token has expired: get a new one", Reason::kInvalidToken));
  }
  if (out.token) expires_ms = std::min(out.token->expires_ms, wall_ms + kOutsideTokenCacheMs);
  // The size limit excludes a credential that is padded with spaces.
  if (out.status.ok() && text.size() < (out.token ? kCachedBytesMax : 2 * kBasicBytesMax))
    slot = {serial_, std::string(text), std::string(host),
            delays,  expires_ms,        realms.home_revision(),
            out};
  return out;
}

Identified Authenticator::identify_and_extend(const Realms& realms, Bytes token,
                                              uint64_t* expires_ms) {
  Identified out = identify_token(realms, token, expires_ms);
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

Identified Authenticator::identify_token(const Realms& realms, Bytes token,
                                         uint64_t* expires_ms) const {
  if (std::ranges::count(token, '.') == 2) return identify_subject(realms, token);
  const std::string cluster_id = parts_.cluster_id();
  // A copy of `default` has its secret, but not its later keys.
  const std::optional<Identified> own = identify_issued(realms.own, cluster_id, token, expires_ms);
  if (own && own->status.ok()) return *own;
  if (const Home* home = realms.home) {
    if (auto listed = identify_issued(*home->rules, home->cluster_id, token, expires_ms))
      return realms.admit(*listed);
  }
  if (own) return *own;
  // A wrong tag is final, unless there are secrets that this node may not have yet.
  const bool may_lack_secret =
      realms.is_keyspace() || cluster_id.empty() || realms.own.settings().session_secret.empty();
  return foreign_token(may_lack_secret && has_token_format(token));
}

Identified Authenticator::identify_subject(const Realms& realms, Bytes token) const {
  if (!parts_.check_outside_token) {
    return unidentified("this node accepts no tokens of outside issuers: see auth.issuers",
                        Reason::kInvalidToken);
  }
  Result<OutsideToken> verified = parts_.check_outside_token(token, parts_.wall_ms());
  Identified out;
  if (!verified) {
    out.status = verified.status();
    return out;
  }
  if (!realms.is_keyspace()) {
    out = identify_matches(realms.own, *verified);
  } else if (realms.home != nullptr) {
    out = realms.admit(identify_matches(*realms.home->rules, *verified));
  } else {
    out = unidentified("this keyspace admits no cluster users: see 'kvstore-client auth unify'",
                       Reason::kInvalidToken, true);
  }
  verified->claims.clear();
  out.token = std::make_shared<const OutsideToken>(std::move(*verified));
  return out;
}

Identified Authenticator::identify_password(const Realms& realms, Bytes encoded, Bytes address) {
  if (encoded.size() > kBasicBytesMax) return wrong_password();
  const std::string pair = sdk::base64_decode(encoded).value_or("");
  const size_t colon = pair.find(':');
  if (colon == 0 || colon > kv::auth::kNameBytesMax) return wrong_password();
  const Bytes name = Bytes(pair).substr(0, colon), password = Bytes(pair).substr(colon + 1);
  if (password.empty() ? !parts_.etcd_passwords : !kv::auth::is_valid_password(password))
    return wrong_password();

  const kv::auth::User* local = realms.own.user(name);
  const kv::auth::User* listed = realms.home != nullptr ? realms.home->rules->user(name) : nullptr;
  const auto attempt = [&](bool is_local) {
    const kv::auth::User* user = is_local ? local : listed;
    Identified out = try_password(user, is_local ? parts_.group : 0, pair, address);
    if (!out.status.ok()) return of_user(user, std::move(out));
    if (is_local) return identify_caller(realms.own, out.caller, "password");
    return realms.admit(identify_caller(*realms.home->rules, out.caller, "password"));
  };
  const auto has_password = [](const auto* user) { return user && !user->password_hash.empty(); };
  if (!has_password(local) || !has_password(listed)) return attempt(!has_password(listed));
  // Two users have this name.  If they have the same password too, it means what a certificate
  // does.
  const bool is_local_first = realms.own.user_named(name) == local;
  Identified first = attempt(is_local_first);
  const Reason reason = first.status.reason();
  if (first.unverified || (reason != Reason::kLoginFailed && reason != Reason::kTooManyLogins))
    return first;
  Identified second = attempt(!is_local_first);
  return second.status.reason() == Reason::kLoginFailed && !second.unverified ? first : second;
}

// On success, only `caller` is set.
Identified Authenticator::try_password(const kv::auth::User* user, uint64_t group, Bytes pair,
                                       Bytes address) {
  const Bytes name = pair.substr(0, pair.find(':')), password = pair.substr(name.size() + 1);
  const std::string hash = user != nullptr ? user->password_hash : "";
  // A login in one keyspace must not end the delay of a user of the same name in another.
  const std::string scope = group == 0 ? "" : ':' + std::to_string(group);
  // A wrong password may be the correct one of the next hash.
  PasswordAttempt attempt{client_network(address), std::string(name) + scope,
                          hmac_sha256(fingerprint_key(), (hash + '\0').append(pair)), hash,
                          std::string(client_host(address))};
  const PasswordAttempts::Outcome outcome = parts_.attempts->begin(attempt, parts_.now_ms());
  Identified out;
  if (outcome.kind == PasswordAttempts::Outcome::kRemembered && user != nullptr) {
    out.caller = {user->number, user->generation};
    return out;
  }
  out = wrong_password();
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
