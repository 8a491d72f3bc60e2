// Goal: each handshake rule rejects the right peers with a useful message.
// Method: one handshake per rule, against a small membership.
#include <doctest/doctest.h>

#include "controller/members/handshake_check.hpp"

namespace kvstore::node::handshake_test {
namespace {

wire::ClusterId cluster_of(uint8_t byte) {
  wire::ClusterId id{};
  id.fill(byte);
  return id;
}

struct Fixture {
  Identity self{cluster_of(1), {11}, "n1", "h1:1", {{"http", "h1:80"}}, {"log=x/1"}};
  Membership membership = Membership::decode(Membership::bootstrap({{11}, "n1", "h1:1"})).value();
  wire::Handshake remote;

  Fixture() {
    CHECK(membership.admit({"n2", "h2:1", false}).ok());
    CHECK(membership.bind({{12}, "n2", "h2:1"}).ok());
    CHECK(membership.admit({"n3", "h3:1", false}).ok());
    membership.remove({99});
    remote.cluster = cluster_of(1);
    remote.node = 12;
    remote.name = "n2";
    remote.raft_address = "h2:1";
  }

  Status validate_remote(raft::NodeId dialed = raft::kNoNode) {
    return validate_handshake(self, membership, remote, dialed);
  }
};

TEST_CASE_FIXTURE(Fixture, "members are accepted, dialled or incoming") {
  CHECK(validate_remote().ok());
  CHECK(validate_remote({12}).ok());
}

TEST_CASE_FIXTURE(Fixture, "impossible ids are invalid") {
  remote.node = 0;
  CHECK(validate_remote().code() == Code::kInvalid);
  remote.node = provisional_id("h2:1").value;
  CHECK(validate_remote().code() == Code::kInvalid);
}

TEST_CASE_FIXTURE(Fixture, "a node with this node's id is told that it is a copy") {
  remote.node = 11;
  CHECK(validate_remote().code() == Code::kConflict);
  CHECK(is_duplicate(validate_remote()));
}

TEST_CASE_FIXTURE(Fixture, "a node that has moved must have what its id has acknowledged") {
  const std::vector<raft::Holding> holdings{{{remote.node}, {10}}};
  CHECK(check_outdated_copy(holdings, remote).ok());
  remote.moved_at_index = 10;
  CHECK(check_outdated_copy(holdings, remote).ok());
  remote.moved_at_index = 9;
  CHECK(is_outdated_copy(check_outdated_copy(holdings, remote)));
  CHECK(wire::decode_handshake(wire::encode_handshake(remote).value())->moved_at_index == 9);
}

TEST_CASE_FIXTURE(Fixture, "reaching a node other than the dialled one is a conflict") {
  remote.node = 13;
  CHECK(validate_remote({12}).code() == Code::kConflict);
}

TEST_CASE_FIXTURE(Fixture, "a version that is too old for the other's cluster is told to upgrade") {
  self.version_min = 2;
  remote.version_max = 1;
  CHECK(validate_remote().code() == Code::kIncompatible);
  CHECK(validate_remote().message() ==
        "the cluster of 'n1' has feature level 2, but 'n2' supports at most 1: install a newer "
        "version on 'n2'");
  self.version_min = self.version_max = 1;
  remote.version_min = remote.version_max = 2;
  CHECK(validate_remote().code() == Code::kIncompatible);
  CHECK(validate_remote().message() ==
        "the cluster of 'n2' has feature level 2, but 'n1' supports at most 1: install a newer "
        "version on 'n1'");
  self.version_max = 2;
  CHECK(validate_remote().ok());
}

TEST_CASE_FIXTURE(Fixture, "another cluster is incompatible, both named") {
  remote.cluster = cluster_of(2);
  CHECK(validate_remote().code() == Code::kIncompatible);
  CHECK(validate_remote().message().find(cluster_id_text(cluster_of(1))) != std::string::npos);
  CHECK(validate_remote().message().find(cluster_id_text(cluster_of(2))) != std::string::npos);
}

TEST_CASE_FIXTURE(Fixture, "a removed id is rejected, with or without a cluster") {
  remote.node = 99;
  CHECK(validate_remote().code() == Code::kClosed);
  remote.cluster = {};
  CHECK(validate_remote().code() == Code::kClosed);
}

TEST_CASE_FIXTURE(Fixture, "a bound name with another id is a wiped or duplicate node") {
  remote.cluster = {};
  remote.node = 13;
  CHECK(validate_remote().code() == Code::kConflict);
  CHECK(validate_remote().message().find("remove 'n2' and add it again") != std::string::npos);
}

TEST_CASE_FIXTURE(Fixture, "admitted names may connect, others wait") {
  remote.cluster = {};
  remote.node = 13;
  remote.name = "n3";
  CHECK(validate_remote().ok());
  remote.name = "n4";
  CHECK(validate_remote().code() == Code::kNotFound);
  CHECK(validate_remote().message().find("not admitted") != std::string::npos);
}

TEST_CASE_FIXTURE(Fixture, "members of our cluster that we do not know yet are accepted") {
  remote.node = 13;
  remote.name = "n4";
  CHECK(validate_remote().ok());
}

TEST_CASE_FIXTURE(Fixture, "a node without a cluster talks to any") {
  self.cluster = {};
  membership = {};
  CHECK(validate_remote().ok());
  remote.cluster = cluster_of(2);
  CHECK(validate_remote().ok());
  remote.cluster = {};
  CHECK(validate_remote().ok());
}

TEST_CASE("the largest cluster claims each of its addresses, however long they are") {
  Membership large = Membership::decode(Membership::bootstrap({{1}, "n1000", "h1000:1"})).value();
  const std::string long_name(Membership::kNameBytesMax - 4, 'n');
  const std::string long_host(Membership::kAddressBytesMax - 6, 'h');
  for (uint64_t i = 1; i < Membership::kMembersMax; ++i) {
    const std::string number = std::to_string(1'000 + i);
    REQUIRE(large.admit({long_name + number, long_host + number + ":1", false}).ok());
    REQUIRE(large.bind({{1 + i}, long_name + number, long_host + number + ":1"}).ok());
  }
  const Identity sender{cluster_of(2),          {1},        "n1000", "h1000:1",
                        {{"http", "h1000:80"}}, {"log=x/1"}};
  const wire::Handshake received =
      *wire::decode_handshake(*wire::encode_handshake(make_handshake(sender, large)));
  CHECK(received.members.size() < large.members().size());
  Identity self{cluster_of(1), {11}, "n1", "", {}, {}};
  for (const MemberInfo& member : large.members()) {
    self.raft_address = member.address;
    CHECK(claims_us(self, received));
  }
  self.raft_address = "h1:1";
  CHECK_FALSE(claims_us(self, received));
}

TEST_CASE_FIXTURE(Fixture, "a foreign cluster claims us by address only") {
  remote.cluster = cluster_of(2);
  remote.members = {{5, "x", "h5:1"}};
  CHECK_FALSE(claims_us(self, remote));
  remote.members.push_back({6, "n1", "h6:1"});
  CHECK_FALSE(claims_us(self, remote));
  remote.members.back() = {6, "y", "h1:1"};
  CHECK(claims_us(self, remote));
  remote.cluster = cluster_of(1);
  CHECK_FALSE(claims_us(self, remote));
  remote.cluster = {};
  CHECK_FALSE(claims_us(self, remote));
  remote.cluster = cluster_of(2);
  self.cluster = {};
  CHECK_FALSE(claims_us(self, remote));
}

TEST_CASE_FIXTURE(Fixture, "a handshake carries the node's identity and known members") {
  wire::Handshake handshake = make_handshake(self, membership);
  CHECK(handshake.cluster == self.cluster);
  CHECK(handshake.node == 11);
  CHECK(handshake.api_addresses == self.api_addresses);
  CHECK(handshake.plugins == self.plugins);
  CHECK(handshake.members ==
        std::vector<wire::HandshakeMember>{{11, "n1", "h1:1"}, {12, "n2", "h2:1"}});
  Result<std::string> bytes = wire::encode_handshake(handshake);
  REQUIRE(bytes.ok());
  CHECK(wire::decode_handshake(*bytes).value() == handshake);
}

TEST_CASE("provisional ids are stable and distinct from real ones") {
  CHECK(provisional_id("h1:1") == provisional_id("h1:1"));
  CHECK(provisional_id("h1:1") != provisional_id("h1:2"));
  CHECK(is_provisional(provisional_id("h1:1")));
  CHECK_FALSE(is_provisional({~uint64_t{0} >> 1}));
}

}  // namespace
}  // namespace kvstore::node::handshake_test
