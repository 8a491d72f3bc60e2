// Goal: reloads, the daily warning and material() behave as documented.
// Method: changes the files of a service, and passes it times in the future.
#include <openssl/crypto.h>

#include "fixture.hpp"
#include "support/captured_log.hpp"

namespace kvstore::tls_test {
namespace {

using test::CapturedLog;

struct Pem {
  uint64_t generation = 0;
  uint32_t flags = 0;
  std::string chain, key, ca;
};

Pem material(const Node& node, uint32_t role = KVS_TLS_PEERS) {
  const auto sink = [](void* ctx, const kvs_tls_material* m) noexcept -> kvs_status {
    *static_cast<Pem*>(ctx) = {m->generation, m->flags, std::string(sdk::view(m->chain)),
                               std::string(sdk::view(m->key)), std::string(sdk::view(m->ca))};
    return KVS_OK;
  };
  Pem pem;
  const kvs_tls* table = node.service.table();
  REQUIRE(table->material(table->ctx, role, sink, &pem, nullptr) == KVS_OK);
  return pem;
}

std::string text_in(const Node& node, const char* name) {
  std::ifstream in(node.dir.path() + '/' + name);
  return {std::istreambuf_iterator<char>(in), {}};
}

}  // namespace

TEST_CASE("material() returns the files and the policy of a role") {
  Node node("n1");
  Certificate({"clients"}, nullptr).write(node.dir.path() + "/client-ca");
  node.service.refresh(std::time(nullptr), false);
  const Pem peers = material(node), clients = material(node, KVS_TLS_CLIENTS);
  CHECK(peers.generation == 2);
  CHECK(peers.chain == text_in(node, "node.crt"));
  CHECK(peers.key == text_in(node, "node.key"));
  CHECK(peers.ca == text_in(node, "ca.crt"));
  CHECK(clients.ca == text_in(node, "client-ca.crt"));
  CHECK(peers.flags ==
        (KVS_TLS_ASK_CERTIFICATE | KVS_TLS_REQUIRE_CERTIFICATE | KVS_TLS_REQUIRE_1_3));
  CHECK(clients.flags == KVS_TLS_ASK_CERTIFICATE);
}

TEST_CASE("the private key is in the secure heap") {
  const Node first("n1");
  TlsConfig config;
  config.dir = first.dir.path();
  host::tls::Service second(config, "demo", "n1", nullptr);
  const size_t before = CRYPTO_secure_used();
  REQUIRE(second.load().ok());
  CHECK(CRYPTO_secure_used() >= before + 32);
}

TEST_CASE("expiry is logged once a day from 30 days before") {
  CapturedLog log;
  Node node("n1", {}, 132);
  const int64_t now = std::time(nullptr) + 100 * kDay;
  node.service.refresh(now + kDay, false);
  CHECK(log.lines.empty());
  for (int hour = 0; hour < 48; ++hour) node.service.refresh(now + 3 * kDay + hour * 3600, false);
  REQUIRE(log.lines.size() == 2);
  CHECK(log.lines[1].find("/node.crt expires at 20") != std::string::npos);
  CHECK(node.service.expiry()->not_after == host::tls::not_after(node.certificate.x509.get()));
  CHECK(material(node).generation == 1);
}

TEST_CASE("a short-lived certificate is reported only near the end of its lifetime") {
  CapturedLog log;
  const Node brief("n1", {}, 1), usual("n1");  // the first is valid for 48 hours
  const auto is_degraded = [](const Node& node, int64_t hours_left) {
    return !node.service.expiry_problem(node.service.expiry()->not_after - hours_left * 3600)
                .empty();
  };
  CHECK(log.lines.empty());
  CHECK_FALSE(is_degraded(brief, 5));
  CHECK(is_degraded(brief, 4));
  CHECK_FALSE(is_degraded(usual, 25));
  CHECK(is_degraded(usual, 23));
}

TEST_CASE("a refused reload is logged once and tried again") {
  Node node("n1");
  const Node other("n2");
  Link link(other, node);
  REQUIRE(link.shake_hands() == KVS_OK);
  const Certificate new_ca({"new"}, nullptr);
  new_ca.write(node.dir.path() + "/ca");
  Certificate({"n1"}, &new_ca, uri("node/n1")).write(node.dir.path() + "/node");
  Status answer = invalid("no quorum");
  node.service.set_reload_check([&](const std::vector<host::tls::PeerCertificate>& peers) {
    REQUIRE(peers.size() == 1);
    CHECK(peers[0].principal == "node:n2");
    CHECK(peers[0].problem == "the certificate \"CN=n2\" is not signed by a trusted CA");
    return answer;
  });
  CapturedLog log;
  for (int i = 0; i < 3; ++i) node.service.refresh(std::time(nullptr), false);
  CHECK(log.lines == std::vector<std::string>{"keeping the current certificates: no quorum"});
  CHECK(link.acceptor.write("x").bytes == 1);

  Link late(other, node);  // its handshake starts before the reload
  answer = Status();
  node.service.refresh(std::time(nullptr), false);
  CHECK(material(node).generation == 3);  // 2 offered the new certificate to peers
  CHECK(link.acceptor.write("x").status == KVS_E_UNAUTHENTICATED);
  CHECK(late.shake_hands() == KVS_E_UNAUTHENTICATED);
}

}  // namespace kvstore::tls_test
