// Goal: sessions keep the contract of kvstore/abi/tls.h, whatever the other side does.
// Method: connects two sessions, or a session and OpenSSL, through a socket pair.
#include <random>

#include "fixture.hpp"

namespace kvstore::tls_test {
namespace {

struct Connected {
  Connected() { REQUIRE(link.shake_hands() == KVS_OK); }

  Node a{"a"}, b{"b"};
  Link link{a, b};
  std::vector<char> room = std::vector<char>(1 << 20);
};

// An OpenSSL client that is connected to a session.
struct RawClient {
  explicit RawClient(const Node& node, int version = TLS1_3_VERSION, SSL_SESSION* ticket = nullptr)
      : session(node.tls(KVS_TLS_CLIENTS).accept(sockets.fds[1])) {
    SSL_set_fd(ssl.get(), sockets.fds[0]);
    SSL_set_max_proto_version(ssl.get(), version);
    SSL_set_session(ssl.get(), ticket);
    for (int round = 0; round < 3; ++round) {
      SSL_connect(ssl.get());
      REQUIRE(session.handshake().ok());
    }
    REQUIRE(session.principal() == "");
  }

  SocketPair sockets;
  sdk::TlsSession session;
  Owned<SSL> ssl = own(SSL_new(own(SSL_CTX_new(TLS_client_method())).get()));
  char room[64];
};

}  // namespace

TEST_CASE_FIXTURE(Connected, "peers learn each other's names and the acceptor's best protocol") {
  CHECK(link.dialler.principal() == "node:b");
  CHECK(link.acceptor.principal() == "node:a");
  CHECK(link.dialler.protocol() == "a");
  Link unfinished(a, b);
  CHECK(unfinished.acceptor.read(room).status == KVS_E_INVALID);
  CHECK_THROWS_AS(unfinished.acceptor.principal(), sdk::Error);
  CHECK_THROWS_AS(a.tls(KVS_TLS_CLIENTS).dial(0, "x"), sdk::Error);
}

TEST_CASE_FIXTURE(Connected, "small parts are joined into full records") {
  const std::vector<kvs_slice> parts(2000, sdk::slice("0123456789"));
  CHECK(link.dialler.write(parts).bytes == 20'000);
  constexpr ssize_t kRecordOverhead = 22;
  CHECK(::recv(link.sockets.fds[1], room.data(), room.size(), MSG_PEEK) ==
        20'000 + 2 * kRecordOverhead);
}

TEST_CASE_FIXTURE(Connected, "bytes arrive in order when blocked writes resume with other parts") {
  std::mt19937 random(1);
  std::string sent(2 << 20, 0), received;
  for (char& c : sent) c = static_cast<char>(random());
  int blocked = 0;
  for (size_t taken = 0; received.size() < sent.size();) {
    const std::string copy = sent.substr(taken, 1 + random() % 100'000);
    std::vector<kvs_slice> parts;
    for (size_t at = 0; at < copy.size(); at += parts.back().len) {
      const size_t size = random() % (random() % 2 == 0 ? 3 : 30'000);
      parts.push_back(sdk::slice(std::string_view(copy).substr(at, size)));
    }
    const sdk::TlsStep step = link.dialler.write(parts);
    REQUIRE((step.ok() && step.bytes <= copy.size()));
    taken += step.bytes;
    blocked += step.want == KVS_TLS_WANT_WRITE;
    const sdk::TlsStep got = link.acceptor.read({room.data(), 1 + random() % 30'000});
    REQUIRE(got.ok());
    received.append(room.data(), got.bytes);
  }
  CHECK(blocked > 0);
  CHECK((received == sent));
}

TEST_CASE_FIXTURE(Connected, "read() asks for the socket only when no input is buffered") {
  for (int i = 0; i < 100; ++i) REQUIRE(link.dialler.write("x").bytes == 1);
  sdk::TlsStep step = link.acceptor.read(room);
  CHECK((step.bytes == 64 && step.want == KVS_TLS_WANT_NOTHING));
  CHECK(link.acceptor.has_pending_input());
  REQUIRE(::send(link.sockets.fds[0], "\x17\x03", 2, 0) == 2);  // the start of a record
  step = link.acceptor.read(room);
  CHECK((step.bytes == 36 && step.want == KVS_TLS_WANT_READ));
  CHECK(!link.acceptor.has_pending_input());
}

TEST_CASE_FIXTURE(Connected, "the end of the input follows the data, and leaves writing possible") {
  REQUIRE(link.dialler.write("last").bytes == 4);
  SUBCASE("close_notify") {
    link.dialler.shutdown();
    CHECK(link.dialler.write("x").status == KVS_E_INVALID);
  }
  SUBCASE("end of the stream") {
    ::shutdown(link.sockets.fds[0], SHUT_WR);
  }
  CHECK(link.acceptor.read(room).bytes == 4);
  CHECK(link.acceptor.read(room).status == KVS_E_END);
  CHECK(link.acceptor.write("reply").bytes == 5);
  CHECK(link.dialler.read(room).bytes == 5);
}

TEST_CASE_FIXTURE(Connected, "a broken connection raises no signal, and its error is final") {
  ::shutdown(link.sockets.fds[1], SHUT_RDWR);
  CHECK(link.dialler.write("x").status == KVS_E_UNREACHABLE);
  CHECK(link.dialler.read(room).status == KVS_E_UNREACHABLE);
}

TEST_CASE("the side that dialled learns from read() that it was refused") {
  TlsConfig config;
  config.peer_names = {"b"};
  const Node a("a"), b("b", config);
  Link link(a, b);
  CHECK(link.shake_hands() == KVS_E_UNAUTHENTICATED);
  char room[8];
  CHECK(link.dialler.read(room).status == KVS_E_UNAUTHENTICATED);
}

TEST_CASE("a flood of key updates ends the session") {
  const Node node("a");
  RawClient client(node);
  const auto update_keys = [&](int times) {
    for (int i = 0; i < times; ++i) {
      REQUIRE(SSL_key_update(client.ssl.get(), SSL_KEY_UPDATE_NOT_REQUESTED) == 1);
      REQUIRE(SSL_do_handshake(client.ssl.get()) == 1);
    }
    REQUIRE(SSL_write(client.ssl.get(), "x", 1) == 1);
    return client.session.read(client.room);
  };
  CHECK(update_keys(32).bytes == 1);
  CHECK(update_keys(33).status == KVS_E_UNREACHABLE);
}

TEST_CASE("the output of a session is limited") {
  Node a("a"), b("b");
  std::string names = uri("node/b");
  while (names.size() < (300 << 10)) names += ",DNS:" + std::string(200, 'x');
  Certificate({"b"}, &ca(), names).write(b.dir.path() + "/node");
  b.service.refresh(std::time(nullptr), false);
  CHECK(Link(a, b).shake_hands() == KVS_E_UNREACHABLE);
}

TEST_CASE("tickets stop working after a day") {
  Node node("a");
  RawClient first(node, TLS1_2_VERSION);
  SSL_SESSION* const ticket = SSL_get_session(first.ssl.get());
  RawClient second(node, TLS1_2_VERSION, ticket);
  CHECK(SSL_session_reused(second.ssl.get()) == 1);
  node.service.refresh(std::time(nullptr) + kDay, false);
  CHECK(SSL_session_reused(RawClient(node, TLS1_2_VERSION, ticket).ssl.get()) == 0);
}

}  // namespace kvstore::tls_test
