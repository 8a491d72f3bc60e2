// Goal: only authentic, unexpired credentials identify a user, and password guessing is limited.
// Method: calls the parts of core/runtime/auth that need no node, with clocks that the test sets.
#include "runtime/auth/authenticator.hpp"

#include <future>
#include <string>
#include <vector>

#include <kvstore/sdk/auth_code.hpp>

#include <doctest/doctest.h>
#include <fmt/format.h>

#include "plugin/slice.hpp"
#include "runtime/auth/login_thread.hpp"
#include "runtime/auth/passwords.hpp"
#include "runtime/auth/shared_budget.hpp"
#include "runtime/auth/tokens.hpp"
#include "seal/sha256.hpp"
#include "support/sample_rules.hpp"

namespace kvstore::node::runtime {
namespace {

using kv::auth::Mode;
using Outcome = PasswordAttempts::Outcome;
using test::kAlice;

const std::string kSecret(kv::auth::kSecretBytes, 's');

struct Users {
  Users() {
    rules = *rules->with(test::sample_rules(Mode::kOn));
    set_password("secret", 1);
  }
  template <typename Record>
  void put(const Record& record) {
    rules = *rules->with(test::rules_change(rules->revision(), Mode::kOn, record));
  }
  void set_password(Bytes password, uint32_t generation) {
    put(kv::auth::User{"alice", kAlice, generation, *hash_password(password, 1), {}});
  }
  Identified identify(Bytes credential) {
    kvs_call call{};
    call.flags = flags;
    call.credential = plugin::to_slice(credential);
    call.principal = plugin::to_slice(principal);
    call.remote_address = plugin::to_slice(address);
    return authenticator.identify(*rules, call);
  }
  // Computes the hash if it is needed.
  Identified log_in(Bytes user, Bytes password) {
    Identified who = identify(basic_credential(user, password));
    if (!who.unverified) return who;
    ++hashes;
    return authenticator.verify(*who.unverified) ? identify(basic_credential(user, password)) : who;
  }

  kv::auth::RulesPtr rules = std::make_shared<kv::auth::Rules>();
  uint64_t now_ms = 1'000'000;
  uint32_t flags = KVS_CALL_SECURE;
  std::string principal, address = "10.0.0.1:1";
  int hashes = 0;
  PasswordAttempts attempts;
  Authenticator authenticator{{[this] { return now_ms; }, [this] { return now_ms; },
                               [] { return "cluster"; }, 1'600, &attempts},
                              1};
};

PasswordAttempt guess(int number, std::string user = "alice", const std::string& network = "net") {
  return {network, std::move(user), std::to_string(number), "hash", network + " host"};
}

TEST_CASE("a token with any changed or missing character is not authentic") {
  const Session session{7, 3, 99};
  const std::string token = make_session_token(session, kSecret, "cluster");
  const std::string key = make_service_key(42, kSecret);
  REQUIRE(open_session_token(token, kSecret, "cluster") == session);
  REQUIRE(open_service_key(key, kSecret) == 42);
  CHECK(token != make_session_token(session, kSecret, "cluster"));
  CHECK_FALSE(open_session_token(token, kSecret, "other"));
  CHECK_FALSE(open_session_token(token, "other", "cluster"));
  CHECK_FALSE(open_session_token(token, "", "cluster"));
  CHECK_FALSE(open_service_key(key, "other"));
  int accepted = 0;
  const auto offer = [&](const std::string& text) {
    accepted += open_session_token(text, kSecret, "cluster") || open_service_key(text, kSecret);
  };
  for (const std::string& text : {token, key}) {
    for (size_t i = 0; i < text.size(); ++i) {
      offer(text.substr(0, i));
      for (int c = 0; c < 256; ++c) {
        std::string changed = text;
        changed[i] = static_cast<char>(c);
        if (changed != text) offer(changed);
      }
    }
    offer(text + 'A');
  }
  CHECK(accepted == 0);
}

TEST_CASE("yescrypt and bcrypt hashes are verified") {
  const std::string hash = *hash_password("secret", 1);
  CHECK(password_matches("secret", hash));
  CHECK_FALSE(password_matches("secreT", hash));
  CHECK_FALSE(password_matches(Bytes("secret\0x", 8), hash));
  CHECK_FALSE(password_matches("secret", make_hash_setting(1)));
  CHECK(password_matches("U*U", "$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW"));
  const std::string longest(kv::auth::kPasswordBytesMax, 'x');
  CHECK(password_matches(longest, *hash_password(longest, 1)));
  CHECK_FALSE(password_matches(longest + 'x', *hash_password(longest, 1)));
  CHECK(hash_password(longest + 'x', 1).status().code() == Code::kInvalid);
}

TEST_CASE_FIXTURE(Users, "a cached token expires, and is revoked") {
  const std::string token = make_session_token({kAlice, 1, now_ms + 10}, kSecret, "cluster");
  const std::string key = make_service_key(9, kSecret);
  CHECK(identify(key).may_become_valid);
  put(kv::auth::ServiceKey{9, kAlice, seal::sha256(key), now_ms + 20, ""});
  for (const std::string& text : {token, token, "bearer  " + token, "Bearer " + key, key})
    CHECK(identify(text).caller.user == kAlice);
  CHECK(identify(key).caller == kv::auth::Caller{kAlice, 0, 9, rules->revision()});
  CHECK(identify(make_service_key(9, kSecret)).status.reason() == Reason::kInvalidToken);

  now_ms += 10;
  CHECK(identify(token).status.reason() == Reason::kInvalidToken);
  CHECK(identify(key).status.ok());
  now_ms += 10;
  CHECK(identify(key).status.reason() == Reason::kInvalidToken);
  now_ms -= 20;
  CHECK(identify(token).status.ok());
  set_password("new", 2);
  CHECK(identify(token).status.reason() == Reason::kInvalidToken);
  CHECK(identify(key).status.ok());
}

TEST_CASE_FIXTURE(Users, "use extends a session until it is idle or revoked") {
  const auto log_in = [&] {
    return make_session_token({kAlice, 1, now_ms + 1'600}, kSecret, "cluster");
  };
  const auto use = [&](const std::string& token) {
    return identify("Session " + token).status.ok();
  };
  const std::string token = log_in(), unused = log_in(), key = make_service_key(9, kSecret);
  put(kv::auth::ServiceKey{9, kAlice, seal::sha256(key), now_ms + 1'600, ""});
  CHECK(use(token));
  CHECK(authenticator.sessions()->changes_after(0).encoded.empty());
  for (const uint64_t idle_ms : {99u, 1'500u, 1'599u, 1u, 98u, 1'500u, 100u}) {
    now_ms += idle_ms;
    CHECK(use(token));
    CHECK(use(key) == (now_ms < 1'001'600));
  }
  CHECK_FALSE(use(unused));
  CHECK_FALSE(identify("Bearer " + token).status.ok());
  CHECK_FALSE(identify(token).status.ok());

  Users other;
  other.now_ms = now_ms;
  CHECK_FALSE(other.identify("Session " + token).status.ok());
  CHECK(other.authenticator.sessions()->merge(authenticator.sessions()->changes_after(0).encoded));
  CHECK(other.identify("Session " + token).status.ok());
  other.set_password("new", 2);
  CHECK(other.identify("Session " + token).status.reason() == Reason::kInvalidToken);

  now_ms += 1'600;
  for (int i = 0; i < 2; ++i) CHECK_FALSE(use(token));
}

TEST_CASE("the table of sessions is bounded, and one user cannot displace the others") {
  SessionTable table, copy;
  table.extend({0, 1, 10});
  for (uint64_t id = 1; id <= SessionTable::kSessionsMax; ++id) table.extend({id, 2, 20});
  table.extend({0, 1, 5});
  size_t messages = 0;
  for (auto next = table.changes_after(0); !next.encoded.empty();
       next = table.changes_after(next.position), ++messages)
    CHECK(copy.merge(next.encoded));
  CHECK(messages == SessionTable::kSessionsMax / SessionTable::kChangesMax);
  CHECK(std::vector{copy.expires_ms(0), copy.expires_ms(1), copy.expires_ms(2)} ==
        std::vector<uint64_t>{10, 0, 20});
  CHECK_FALSE(copy.merge("short"));
  copy.expire(20);
  CHECK(copy.changes_after(0).encoded.empty());
}

TEST_CASE_FIXTURE(Users, "only an authentic token may become valid with newer rules") {
  const std::string of_new_user = make_session_token({999, 1, now_ms + 1}, kSecret, "cluster");
  CHECK(identify(of_new_user).may_become_valid);
  for (const std::string& text :
       {make_session_token({999, 1, now_ms}, kSecret, "cluster"),
        make_session_token({kAlice, 1, now_ms + 1}, kSecret, "other"), make_service_key(5, "other"),
        std::string("Digest x"), std::string("Bearer ")}) {
    CHECK(identify(text).status.reason() == Reason::kInvalidToken);
    CHECK_FALSE(identify(text).may_become_valid);
  }
  rules = std::make_shared<kv::auth::Rules>();
  CHECK(identify(of_new_user).may_become_valid);
  CHECK_FALSE(identify("kvs1_x").may_become_valid);
}

TEST_CASE_FIXTURE(Users, "a certificate identifies only a user, and only without a credential") {
  principal = "user:bob";
  CHECK(identify("").caller.user == test::kBob);
  CHECK(identify("x").user == nullptr);
  CHECK(log_in("alice", "secret").caller.user == kAlice);
  principal = "user:nobody";
  CHECK(identify("").status.code() == Code::kUnauthenticated);
  for (const char* other : {"node:bob", "bob"}) {
    principal = other;
    CHECK(identify("").user == nullptr);
  }
}

TEST_CASE_FIXTURE(Users, "a password needs one hash per network, and a secure connection") {
  for (int i = 0; i < 10; ++i) CHECK(log_in("alice", "secret").caller.user == kAlice);
  address = "10.0.0.2:2";
  CHECK(log_in("alice", "secret").status.ok());
  CHECK(hashes == 1);
  address = "10.0.1.1:1";
  CHECK(log_in("alice", "secret").status.ok());
  CHECK(hashes == 2);
  flags = 0;
  CHECK(log_in("alice", "secret").status.reason() == Reason::kTlsRequired);
  flags = KVS_CALL_SECURE;
  set_password("new", 2);
  CHECK(log_in("alice", "secret").status.reason() == Reason::kLoginFailed);
  CHECK(log_in("alice", "new").caller.generation == 2);
  hashes = 0;
  for (const char* user : {"nobody", "bob"})  // bob has no password
    CHECK(log_in(user, "new").status.reason() == Reason::kLoginFailed);
  CHECK(hashes == 2);
  for (const char* malformed :
       {"Basic ", "Basic !", "Basic YWxpY2U=", "Basic Ong=", "Basic Ym9iOg=="})
    CHECK(identify(malformed).status.reason() == Reason::kLoginFailed);
}

TEST_CASE_FIXTURE(Users, "a remembered password does not allow unlimited guesses") {
  REQUIRE(log_in("alice", "secret").status.ok());
  // The attacker does not wait for the hashes.
  for (int i = 0; i < 5; ++i)
    CHECK(identify(basic_credential("alice", std::to_string(i))).unverified);
  CHECK(log_in("alice", "secret").status.reason() == Reason::kTooManyLogins);
  CHECK(log_in("alice", "secret").retry_after_ms == 1'000);
  address = "10.0.1.1:1";
  CHECK(log_in("alice", "secret").status.ok());
  address = "10.0.0.1:1";
  CHECK(log_in("alice", "secret").status.reason() == Reason::kTooManyLogins);
  now_ms += 1'000;
  CHECK(log_in("alice", "secret").status.ok());
}

TEST_CASE_FIXTURE(Users, "a repeated wrong password counts once, until it becomes correct") {
  for (int i = 0; i < 200; ++i) {
    for (const char* user : {"alice", "nobody"})
      REQUIRE(log_in(user, i % 2 == 0 ? "old" : "next").status.reason() == Reason::kLoginFailed);
    if (i % 50 == 49) CHECK(log_in("alice", "secret").status.ok());
  }
  CHECK(hashes == 7);  // alice's two wrong ones count again when her host is counted apart
  CHECK(identify(basic_credential("alice", "next")).may_become_valid);
  set_password("next", 2);
  CHECK(log_in("alice", "next").status.ok());
}

TEST_CASE_FIXTURE(Users, "a neighbour's guesses do not delay a host that knows the password") {
  REQUIRE(log_in("alice", "secret").status.ok());
  address = "10.0.0.2:1";
  for (int i = 0; i < 5; ++i) log_in("alice", std::to_string(i));
  CHECK(log_in("alice", "secret").status.reason() == Reason::kTooManyLogins);
  address = "10.0.0.1:2";
  CHECK(log_in("alice", "secret").status.ok());
  // An earlier password earns a host no guesses of its own.
  set_password("new", 2);
  CHECK(log_in("alice", "guess").status.reason() == Reason::kTooManyLogins);
}

TEST_CASE_FIXTURE(Users, "waiting passwords count only when their hash shows that they are wrong") {
  for (int i = 0; i < 200; ++i) {
    REQUIRE(identify(basic_credential("alice", std::to_string(i))).unverified);
    REQUIRE(identify(basic_credential(std::to_string(i), "x")).unverified);
  }
  for (int i = 0; i < 200; ++i) log_in("alice", std::to_string(i));
  CHECK(hashes == PasswordAttempts::kFailuresBeforeDelay);
}

TEST_CASE_FIXTURE(Users, "tokens that share a cache slot keep their own users") {
  int wrong = 0;
  for (size_t i = 0; i < 3 * Authenticator::kCacheSlots; ++i) {
    const uint64_t user = 1 + i % 4;
    const std::string token = make_session_token({user, 1, now_ms + 1}, kSecret, "cluster");
    wrong += identify(token).caller.user != user || identify(token).caller.user != user;
  }
  CHECK(wrong == 0);
}

TEST_CASE("the delay doubles up to a minute, and is forgotten") {
  PasswordAttempts attempts;
  uint64_t now_ms = 1;
  int n = 0;
  const auto fail = [&] {
    REQUIRE(attempts.begin(guess(++n), now_ms).kind == Outcome::kNeedsHash);
    attempts.finish(guess(n), false, now_ms);
  };
  for (int i = 0; i < 4; ++i) fail();
  for (const uint64_t seconds : {1u, 2u, 4u, 8u, 16u, 32u, 60u, 60u}) {
    fail();
    CHECK(attempts.begin(guess(n), now_ms).retry_after_ms == seconds * 1'000);
    now_ms += seconds * 1'000;
  }
  // A neighbour's login gives the attacker no new guesses.
  PasswordAttempt login = guess(0);
  login.host = "neighbour";
  CHECK(attempts.begin(login, now_ms).kind == Outcome::kNeedsHash);
  CHECK(attempts.begin(login, now_ms).kind == Outcome::kNeedsHash);
  attempts.finish(login, true, now_ms);
  CHECK(attempts.begin(login, now_ms).kind == Outcome::kRemembered);
  fail();
  CHECK(attempts.begin(guess(0), now_ms).retry_after_ms == 60'000);
  now_ms += PasswordAttempts::kForgetFailuresMs;
  for (int i = 0; i < 5; ++i) fail();
}

TEST_CASE("a network has a limit for all user names together") {
  PasswordAttempts attempts;
  for (int i = 0; i < 200; ++i) {  // correct passwords do not count
    REQUIRE(attempts.begin(guess(0, fmt::format("good{}", i)), 1).kind == Outcome::kNeedsHash);
    attempts.finish(guess(0, fmt::format("good{}", i)), true, 1);
  }
  uint64_t hashes = 0;
  for (int i = 0; i < 1'000; ++i) {
    if (attempts.begin(guess(1, std::to_string(i)), 1).kind != Outcome::kNeedsHash) continue;
    attempts.finish(guess(1, std::to_string(i)), false, 1);
    ++hashes;
  }
  CHECK(hashes == PasswordAttempts::kNetworkBurst);
  CHECK(attempts.size() == 400 + hashes + 2);
  CHECK(attempts.begin(guess(1), 1).retry_after_ms == PasswordAttempts::kNetworkIntervalMs);
  CHECK(attempts.begin(guess(1, "alice", "other"), 1).kind == Outcome::kNeedsHash);
  CHECK(attempts.begin(guess(0, "good0"), 1).kind == Outcome::kRemembered);
  for (int i = 1; i <= 5; ++i)
    CHECK(attempts.begin(guess(i, "good0"), 1).kind == Outcome::kDelayed);
  CHECK(attempts.begin(guess(0, "good0"), 1).kind == Outcome::kDelayed);
  CHECK(attempts.begin(guess(1), 501).kind == Outcome::kNeedsHash);
}

TEST_CASE("a host with the old passwords of many users does not lock out its neighbours") {
  PasswordAttempts attempts;
  // Returns the number of delayed logins.  Password 0 is correct.
  const auto log_in = [&](int password, const char* host, int first_user = 0) {
    int delayed = 0;
    for (int user = first_user; user < 130; ++user) {
      PasswordAttempt attempt = guess(password, std::to_string(user));
      attempt.host = host;
      const auto kind = attempts.begin(attempt, 1).kind;
      if (kind == Outcome::kNeedsHash) attempts.finish(attempt, password == 0, 1);
      delayed += kind == Outcome::kDelayed;
    }
    return delayed;
  };
  CHECK(log_in(0, "first", 20) == 0);  // the other users' passwords are not remembered
  for (int i = 0; i < 7; ++i) CHECK(log_in(1, "old") == 30);
  CHECK(log_in(0, "second") == 0);
}

TEST_CASE("hosts without a failure share a reserve") {
  PasswordAttempts attempts;
  uint64_t hashes = 0;
  for (int i = 0; i < 1'000; ++i) {
    PasswordAttempt attempt = guess(1, std::to_string(i));
    attempt.host = std::to_string(i);
    if (attempts.begin(attempt, 1).kind != Outcome::kNeedsHash) continue;
    attempts.finish(attempt, false, 1);
    ++hashes;
  }
  CHECK(hashes == PasswordAttempts::kNetworkBurst + PasswordAttempts::kNetworkReserve);
}

TEST_CASE("the table of attempts is bounded, and keeps the entries in use") {
  PasswordAttempts attempts;
  attempts.finish(guess(0), true, 1);
  for (size_t i = 0; i < PasswordAttempts::kEntriesMax; ++i) {
    attempts.finish(guess(1, "alice", std::to_string(i)), false, 1);
    if (i % 1'000 == 0) CHECK(attempts.begin(guess(0), 1).kind == Outcome::kRemembered);
  }
  CHECK(attempts.size() == PasswordAttempts::kEntriesMax);
}

TEST_CASE("addresses are grouped by /24 and /64") {
  CHECK(client_network("10.1.2.3:1") == client_network("10.1.2.200:2"));
  CHECK(client_network("10.1.2.3:1") == client_network("[::ffff:10.1.2.4]:2"));
  CHECK(client_network("10.1.2.3:1") != client_network("10.1.3.3:1"));
  CHECK(client_network("[2001:db8:0:1::1]:1") == client_network("[2001:db8:0:1:f::2%eth0]:2"));
  CHECK(client_network("[2001:db8:0:1::1]:1") != client_network("[2001:db8:0:2::1]:1"));
  CHECK(client_network("a:1") != client_network("b:1"));
  CHECK(client_network("[") == client_network(""));
}

TEST_CASE("sources take turns on the login thread, and late jobs compute nothing") {
  std::promise<void> started, release, done;
  std::string order;
  LoginThread thread([] { return uint64_t{10}; });
  const auto job = [&](char name) {
    return [&order, name](bool in_time) { order += in_time ? name : '-'; };
  };
  thread.push("a", 11, [&](bool) {
    started.set_value();
    release.get_future().wait();
  });
  started.get_future().wait();
  for (int i = 0; i < 3; ++i) thread.push("a", 11, job('a'));
  thread.push("a", 10, job('a'));
  for (int i = 0; i < 2; ++i) thread.push("b", 11, job('b'));
  thread.push("a", 11, [&](bool) { done.set_value(); });
  release.set_value();
  done.get_future().wait();
  thread.stop();
  thread.push("a", 11, job('a'));
  CHECK(order == "-babaa-");
}

TEST_CASE("one source cannot use a whole budget") {
  SharedBudget budget(10, 3);
  CHECK(budget.try_acquire("a", 2));
  CHECK_FALSE(budget.try_acquire("a", 2));
  CHECK(budget.try_acquire("a", 1));
  CHECK(budget.try_acquire("b", 7));
  CHECK_FALSE(budget.try_acquire("c", 1));
  budget.release("a", 1);
  CHECK(budget.try_acquire("c", 1));
}

TEST_CASE("the code of an unauthenticated call follows from its credential") {
  const auto code = [](Bytes credential, uint32_t flags) {
    kvs_call call{};
    call.flags = flags;
    call.credential = plugin::to_slice(credential);
    return std::string(sdk::unauthenticated_code(call));
  };
  CHECK(code("", 0) == "unauthenticated");
  CHECK(code("Basicx", 0) == "invalid_token");
  CHECK(code("BASIC x", 0) == "tls_required");
  CHECK(code("Basic x", KVS_CALL_SECURE) == "login_failed");
}

}  // namespace
}  // namespace kvstore::node::runtime
