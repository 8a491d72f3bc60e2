// Goal: a reload cannot cost a node its quorum, but rotations, revocations and repairs succeed.
// Method: passes the certificates of connected peers, each accepted or refused by the new files.
#include "host/tls/quorum_guard.hpp"

#include <doctest/doctest.h>

namespace kvstore::host::tls::quorum_guard_test {
namespace {

struct Fixture {
  Fixture() { guard.set_voters({"a", "b", "c"}); }

  // Adds a connection in each direction.
  void connect(const std::string& name, const std::string& problem) {
    for (const bool dialled : {false, true}) peers.push_back({"node:" + name, dialled, problem});
  }
  bool reloads() const { return guard.check(peers).ok(); }

  QuorumGuard guard{"a"};
  std::vector<PeerCertificate> peers;
};

}  // namespace

TEST_CASE_FIXTURE(Fixture, "a minority of the voters can be revoked") {
  connect("b", "");
  connect("c", "revoked");
  CHECK(reloads());
}

TEST_CASE_FIXTURE(Fixture, "a majority cannot be revoked, and learners do not count") {
  connect("b", "revoked");
  connect("c", "revoked");
  connect("learner", "");
  CHECK(guard.check(peers).message().starts_with(
      "the new files would leave 1 of 3 voters, which is not a quorum (c: revoked)"));
}

TEST_CASE_FIXTURE(Fixture, "a node without a quorum accepts all files") {
  CHECK(reloads());
  connect("b", "revoked");
  CHECK_FALSE(reloads());
  guard.set_voters({"a", "b", "c", "d"});
  CHECK(reloads());
  guard.set_voters({});
  CHECK(reloads());
}

TEST_CASE_FIXTURE(Fixture, "the old CA can go once a quorum uses the new one in both directions") {
  connect("b", "old CA");
  connect("c", "old CA");
  peers.push_back({"node:b", true, ""});
  CHECK_FALSE(reloads());
  peers.push_back({"node:b", false, ""});
  CHECK(reloads());
  connect("b", "old CA");
  CHECK(reloads());
}

TEST_CASE_FIXTURE(Fixture, "certificates without a node name stand for the remaining voters") {
  connect("*", "old CA");
  CHECK_FALSE(reloads());
  connect("*", "");
  CHECK(reloads());
}

}  // namespace kvstore::host::tls::quorum_guard_test
