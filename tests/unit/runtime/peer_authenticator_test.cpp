// Goal: a peer is accepted only under the name in its certificate and under its own id.
// Method: passes handshakes with each kind of principal, and reads the counters from a fake host.
#include "runtime/peers/peer_authenticator.hpp"

#include <cstddef>

#include <doctest/doctest.h>

#include "node/identity.hpp"
#include "plugin/slice.hpp"
#include "unit/plugin/fake_host.hpp"

namespace kvstore::node::runtime::peer_authenticator_test {
namespace {

struct Fixture {
  Fixture() { host.with_metrics = true; }

  // Returns "accepted", or the reason under which the refusal was counted.
  std::string outcome(const std::string& principal, const std::string& name, uint64_t id) {
    Identity remote;
    remote.id = {id};
    remote.name = name;
    remote.raft_address = "c:1";
    const std::string encoded = wire::encode_handshake(make_handshake(remote, {})).value();
    kvs_handshake handshake{};
    handshake.struct_size = struct_size;
    handshake.remote = plugin::to_slice(encoded);
    handshake.principal = plugin::to_slice(principal);
    const std::vector<MemberInfo> members{{{1}, "node1", "a:1"}, {{2}, "node2", "b:1"}};
    const auto result =
        PeerAuthenticator(required, plugin::host_metrics(host.raw()))
            .authenticate(handshake, "node1",
                          Membership::decode(Membership::bootstrap(members)).value());
    CHECK(result.status().code() == (result ? Code::kOk : Code::kUnauthenticated));
    std::string text = result ? "accepted" : "";
    for (auto& [reason, seen] : counted) {
      const size_t now =
          host.observed("kvstore_peer_handshakes_refused_total{reason=\"" + reason + "\"}").size();
      if (now != std::exchange(seen, now)) text += reason;
    }
    return text;
  }

  test::FakeHost host;
  bool required = true;
  uint32_t struct_size = sizeof(kvs_handshake);
  std::map<std::string, size_t> counted{{"no_certificate", 0}, {"wrong_name", 0}, {"wrong_id", 0}};
};

}  // namespace

TEST_CASE_FIXTURE(Fixture, "a peer without a certificate is accepted only if none is required") {
  CHECK(outcome("", "node2", 2) == "no_certificate");
  required = false;
  CHECK(outcome("", "node2", 2) == "accepted");
}

TEST_CASE_FIXTURE(Fixture, "a transport whose handshake has no principal is refused") {
  struct_size = offsetof(kvs_handshake, principal);
  CHECK(outcome("node:node2", "node2", 2) == "no_certificate");
}

TEST_CASE_FIXTURE(Fixture, "a certificate must match the handshake, even if it is optional") {
  for (const bool mode : {true, false}) {
    required = mode;
    CAPTURE(required);
    CHECK(outcome("node:node2", "node2", 2) == "accepted");
    CHECK(outcome("node:node3", "node3", 3) == "accepted");
    CHECK(outcome("user:node2", "node2", 2) == "no_certificate");
    CHECK(outcome("node:node2", "node3", 3) == "wrong_name");
    CHECK(outcome("node:node", "node2", 2) == "wrong_name");
    CHECK(outcome("node:", "node2", 2) == "wrong_name");
    CHECK(outcome("node:node3", "node3", 2) == "wrong_id");
    CHECK(outcome("node:*", "node2", 2) == "accepted");
    CHECK(outcome("node:*", "node3", 2) == "wrong_id");
  }
}

}  // namespace kvstore::node::runtime::peer_authenticator_test
