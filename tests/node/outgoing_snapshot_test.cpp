// Goal: a leader sends only snapshot headers that a follower accepts.
// Method: the header of one mark, in its own term and in others, through the codec.
#include "node/outgoing_snapshot.hpp"

#include <doctest/doctest.h>

#include "node/membership.hpp"
#include "support/memory_store.hpp"

namespace kvstore::node::outgoing_snapshot_test {
namespace {

constexpr raft::NodeId kSelf{11};

Result<wire::SnapshotHeader> header_in(raft::Term term, kv::AppliedMark mark) {
  wire::ClusterId cluster{};
  cluster.fill(3);
  return outgoing_header(mark, wire::kVersionMax, term, kSelf, cluster);
}

kv::AppliedMark mark() {
  return {5, 40, Membership::bootstrap({kSelf, "n1", "h1:1"}).encode()};
}

TEST_CASE("the header carries the sender's term and the state's last entry") {
  for (const raft::Term term : {raft::Term{5}, raft::Term{6}}) {
    Result<wire::SnapshotHeader> sent = header_in(term, mark());
    REQUIRE(sent.ok());
    Result<wire::SnapshotHeader> received =
        wire::decode_snapshot_header(wire::encode_snapshot_header(*sent));
    REQUIRE(received.ok());
    CHECK(received->term == term.value);
    CHECK(received->from == kSelf.value);
    CHECK(received->feature_level == wire::kVersionMax);
    CHECK(received->meta.last == raft::LogId{{5}, {40}});
    CHECK(sent->meta.configuration.members.size() == 1);
  }
}

TEST_CASE("the largest configuration fits") {
  Membership membership = Membership::decode(Membership::bootstrap({kSelf, "n1", "h1:1"})).value();
  raft::Configuration configuration;
  configuration.set({.id = kSelf, .voter = true});
  const std::string longest(Membership::kNameBytesMax - 4, 'n');
  const std::string host(Membership::kAddressBytesMax - 8, 'h');
  for (uint64_t i = 1; i < Membership::kMembersMax; ++i) {
    const std::string number = std::to_string(1'000 + i);
    REQUIRE(membership.admit({longest + number, host + number + ":1", false}).ok());
    REQUIRE(membership.bind({{100 + i}, longest + number, host + number + ":1"}).ok());
    configuration.set({.id = {100 + i}, .voter = true});
  }
  for (uint64_t i = 0; i < Membership::kRemovedMax; ++i) membership.remove({10'000 + i});
  configuration.context = membership.encode_context();
  const kv::AppliedMark large{5, 40, configuration.encode()};

  const wire::SnapshotHeader sent = *header_in({5}, large);
  wire::SnapshotHeader received =
      wire::decode_snapshot_header(wire::encode_snapshot_header(sent)).value();
  CHECK(received.meta.configuration.members.empty());
  test::MemoryStore store;
  wire::SnapshotReader reader([](auto) { return Status(); });
  const Status written = wire::write_snapshot(
      **store.open_view(), [&](Bytes piece) { return reader.feed(piece); },
      sent.meta.configuration.encode());
  CHECK(written.to_string() == Status().to_string());
  CHECK(reader.finish().ok());
  CHECK(wire::take_configuration(reader, &received).ok());
  CHECK((received.meta.configuration == configuration));
}

TEST_CASE("a send request from before the state's term is dropped") {
  Result<wire::SnapshotHeader> header = header_in({4}, mark());
  CHECK(header.status().code() == Code::kNotLeader);
  CHECK(header.status().message() ==
        "the snapshot was requested in term 4, but the state is already at term 5");
}

TEST_CASE("a mark without a readable configuration is corrupt") {
  kv::AppliedMark damaged = mark();
  damaged.meta.resize(damaged.meta.size() / 2);
  CHECK(header_in({5}, damaged).status().code() == Code::kCorrupt);
}

TEST_CASE("a file's header names the node, the state and the members of that moment") {
  Identity self;
  self.id = kSelf;
  self.name = "n1";
  self.cluster.fill(9);
  Result<wire::SnapshotFileHeader> header = file_header(mark(), {41, 12}, self, 1'000);
  REQUIRE(header.ok());
  CHECK(header->cluster == self.cluster);
  CHECK(header->node == kSelf.value);
  CHECK(header->node_name == "n1");
  CHECK(header->created_ms == 1'000);
  CHECK((header->last == raft::LogId{{5}, {40}}));
  CHECK(header->revision == 41);
  CHECK(header->compacted_revision == 12);
  REQUIRE(header->members.size() == 1);
  CHECK((header->members[0] == wire::SnapshotFileMember{kSelf.value, "n1", "h1:1", true}));
  // The state is empty or cannot be trusted.
  CHECK(file_header({}, {}, self, 1).status().code() == Code::kUnreachable);
  CHECK(file_header({5, 40, "junk"}, {}, self, 1).status().code() == Code::kCorrupt);
  self.cluster = {};
  CHECK(file_header(mark(), {}, self, 1).status().code() == Code::kUnreachable);
}

}  // namespace
}  // namespace kvstore::node::outgoing_snapshot_test
