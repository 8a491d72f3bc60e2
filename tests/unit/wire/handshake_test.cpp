// Goal: two nodes learn who they are talking to, and foreign programs are distinguished from newer
// versions.
// Method: round trips, cutting to the size limit, damage, and forged handshakes with valid
// checksums.
#include "wire/handshake.hpp"

#include <doctest/doctest.h>

#include "base/codec.hpp"
#include "mutations.hpp"
#include "wire/checked_frame.hpp"
#include "wire/frame.hpp"

namespace kvstore::wire::test::handshake_test {
namespace {

Handshake sample() {
  Handshake h;
  h.cluster.fill(0xab);
  h.node = uint64_t{1} << 62;
  h.name = "node1";
  h.raft_address = "10.0.0.1:7001";
  h.api_addresses = {{"http", "10.0.0.1:8081"}, {"http-2", "10.0.0.1:8082"}};
  h.version_min = kVersionMin;
  h.version_max = kVersionMax;
  h.plugins = {"log=storage-leveldb/0.1", "state=storage-sqlite/0.1"};
  h.members = {{1, "node1", "10.0.0.1:7001"}, {0, "pending", "10.0.0.2:7001"}};
  return h;
}

Handshake with_versions(uint32_t min, uint32_t max) {
  Handshake h = sample();
  h.version_min = min;
  h.version_max = max;
  return h;
}

template <typename Change>
std::string forged(const Handshake& handshake, Change change) {
  std::string bytes = *encode_handshake(handshake);
  bytes.resize(bytes.size() - sizeof(uint32_t));
  change(bytes);
  append_checksum(&bytes);
  return bytes;
}

}  // namespace

TEST_CASE("a handshake survives the wire") {
  auto decoded = decode_handshake(*encode_handshake(sample()));
  REQUIRE_MESSAGE(decoded.ok(), decoded.status().to_string());
  CHECK(*decoded == sample());
}

TEST_CASE("members are dropped first, then plugins, when a handshake gets too large") {
  Handshake h = sample();
  for (uint64_t i = 0; i < 200; i++) h.members.push_back({i, "name", std::string(60, 'a')});
  auto bytes = encode_handshake(h);
  REQUIRE(bytes.ok());
  CHECK(bytes->size() <= kHandshakeBytesMax);
  CHECK(bytes->size() > kHandshakeBytesMax - 100);
  auto decoded = decode_handshake(*bytes);
  REQUIRE(decoded.ok());
  CHECK(decoded->plugins == h.plugins);
  CHECK(decoded->members.size() > 40);
  CHECK(std::equal(decoded->members.begin(), decoded->members.end(), h.members.begin()));

  h.plugins.assign(100, std::string(60, 'p'));
  decoded = decode_handshake(*encode_handshake(h));
  REQUIRE(decoded.ok());
  CHECK(decoded->members.empty());
  CHECK(decoded->plugins.size() > 40);
  CHECK(decoded->name == "node1");
}

TEST_CASE("names that cannot fit are INVALID") {
  Handshake h = sample();
  h.name.assign(kHandshakeBytesMax, 'n');
  auto bytes = encode_handshake(h);
  CHECK(bytes.status().code() == Code::kInvalid);
}

TEST_CASE("no damaged handshake is accepted") {
  for (const std::string& bad : mutations(*encode_handshake(sample())))
    CHECK(decode_handshake(bad).status().code() == Code::kCorrupt);
}

TEST_CASE("versions that do not overlap are INCOMPATIBLE and named") {
  Status s =
      decode_handshake(*encode_handshake(with_versions(kVersionMax + 1, kVersionMax + 3))).status();
  CHECK(s.code() == Code::kIncompatible);
  CHECK(s.message() == "handshake: the peer has feature levels 21..23, this node has 19..20");
  CHECK(decode_handshake(*encode_handshake(with_versions(0, 0))).status().code() ==
        Code::kIncompatible);
  s = decode_handshake(*encode_handshake(with_versions(13, 13))).status();
  CHECK(s.message().ends_with("stop all members, upgrade them, and start them again"));
  CHECK(decode_handshake(*encode_handshake(with_versions(13, 19))).ok());
  CHECK(decode_handshake(*encode_handshake(with_versions(2, 1))).status().code() == Code::kCorrupt);
}

TEST_CASE("an incompatible version is told even when the rest has another layout") {
  std::string bytes =
      forged(with_versions(kVersionMax + 1, kVersionMax + 2), [](std::string& b) { b.resize(12); });
  CHECK(decode_handshake(bytes).status().code() == Code::kIncompatible);
}

TEST_CASE("a hold of the feature level is a field that older versions skip") {
  Handshake holding = sample();
  holding.holds_level = true;
  const std::string bytes = forged(sample(), [](std::string& b) {
    b.pop_back();  // the empty extension
    Encoder(&b).bytes(Bytes("\5\0", 2));
  });
  CHECK(*encode_handshake(holding) == bytes);
  CHECK(*decode_handshake(bytes) == holding);
}

TEST_CASE("the moment of a backup is a field that older versions skip") {
  Handshake restoring = sample();
  restoring.backup = {2, 3};
  const std::string bytes = forged(sample(), [](std::string& b) {
    b.pop_back();  // the empty extension
    Encoder(&b).bytes(Bytes("\6\20\2\0\0\0\0\0\0\0\3\0\0\0\0\0\0\0", 18));
  });
  CHECK(*encode_handshake(restoring) == bytes);
  CHECK(*decode_handshake(bytes) == restoring);
}

TEST_CASE("the zone is a field that older versions skip") {
  const auto with_field = [](Bytes field) {
    return forged(sample(), [field](std::string& b) {
      b.pop_back();  // the empty extension
      Encoder(&b).bytes(field);
    });
  };
  Handshake placed = sample();
  placed.zone = {"eu", 1};
  CHECK(*encode_handshake(placed) == with_field("\7\4\2eu\1"));
  CHECK(*decode_handshake(with_field("\7\4\2eu\1")) == placed);
  CHECK(*decode_handshake(with_field("\7\3\2eu")) == sample());  // truncated
}

TEST_CASE("trailing fields of a newer version are skipped") {
  std::string bytes = forged(with_versions(19, 21), [](std::string& b) {
    b.pop_back();  // the empty extension
    Encoder(&b).bytes("something new");
  });
  auto decoded = decode_handshake(bytes);
  REQUIRE(decoded.ok());
  CHECK(*decoded == with_versions(19, 21));
}

TEST_CASE("handshake errors name the problem") {
  auto message = [](const std::string& bytes) {
    Status s = decode_handshake(bytes).status();
    CHECK(s.code() == Code::kCorrupt);
    return s.message();
  };
  CHECK(message(std::string(kHandshakeBytesMax + 1, 'x')) == "handshake: too large");
  CHECK(message(forged(sample(), [](std::string& b) { b[0] = 'X'; })) ==
        "handshake: not a kvstore node");
  CHECK(message(forged(sample(), [](std::string& b) { b += 'x'; })) == "handshake: trailing bytes");
  CHECK(message(forged(sample(), [](std::string& b) { b.resize(40); })) ==
        "handshake: malformed or truncated");
  CHECK(message(forged(sample(), [](std::string& b) { b.resize(10); })) == "handshake: truncated");
  Handshake nobody = sample();
  nobody.node = 0;
  CHECK(message(*encode_handshake(nobody)) == "handshake: node id 0");
}

}  // namespace kvstore::wire::test::handshake_test
