#include "wire/handshake.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "base/codec.hpp"
#include "wire/checked_frame.hpp"

namespace kvstore::wire {
namespace {

constexpr Bytes kHandshakeMagic = "KVSH";
// Minimum encoded size of an element of each list.
constexpr size_t kApiBytesMin = 2;
constexpr size_t kPluginBytesMin = 1;
constexpr size_t kAddressBytesMin = 10;
// Fields of the extension: tag varint, content bytes.  Unknown ones are skipped.
constexpr uint64_t kBootstrap = 1;
constexpr uint64_t kMemberHashes = 4;
constexpr uint64_t kHoldsLevel = 5;
constexpr uint64_t kBackup = 6;
constexpr uint64_t kZone = 7;
constexpr uint64_t kFormerNode = 8;
constexpr uint64_t kRecovery = 9;  // may be repeated
constexpr uint64_t kKeepsHistory = 10;
constexpr uint64_t kMovedAtIndex = 11;

Status corrupt_handshake(const char* what) {
  return Status(Code::kCorrupt, fmt::format("handshake: {}", what));
}

std::string encode_extension(const Handshake& handshake) {
  std::string out, field;
  Encoder e(&out), content(&field);
  const auto end_field = [&](uint64_t tag) {
    e.varint(tag);
    e.bytes(field);
    field.clear();
  };
  if (handshake.empty || handshake.initial_members != 0) {
    content.u8(handshake.empty ? 1 : 0);
    content.u64(handshake.initial_members);
    end_field(kBootstrap);
  }
  if (handshake.holds_level) end_field(kHoldsLevel);
  if (handshake.keeps_history) end_field(kKeepsHistory);
  if (handshake.backup.revision != 0) {
    content.u64(handshake.backup.revision);
    content.u64(handshake.backup.time_ms);
    end_field(kBackup);
  }
  if (!handshake.zone.name.empty()) {
    content.bytes(handshake.zone.name);
    content.u8(handshake.zone.leader_rank);
    end_field(kZone);
  }
  if (handshake.former_node != 0) {
    content.u64(handshake.former_node);
    end_field(kFormerNode);
  }
  if (handshake.moved_at_index != 0) {
    content.u64(handshake.moved_at_index);
    end_field(kMovedAtIndex);
  }
  for (const ClusterId& id : handshake.recoveries) {
    content.raw(as_bytes(id.data(), id.size()));
    end_field(kRecovery);
  }
  for (uint64_t hash : handshake.member_hashes) content.u64(hash);
  if (!handshake.member_hashes.empty()) end_field(kMemberHashes);
  return out;
}

void take_extension(Bytes extension, Handshake* handshake) {
  Decoder fields(extension);
  while (fields.remaining() > 0) {
    const uint64_t tag = fields.varint();
    Decoder content(fields.bytes());
    if (!fields.ok()) return;
    if (tag == kBootstrap && content.remaining() >= 1 + sizeof(uint64_t)) {
      handshake->empty = content.u8() == 1;
      handshake->initial_members = content.u64();
    }
    if (tag == kHoldsLevel) handshake->holds_level = true;
    if (tag == kKeepsHistory) handshake->keeps_history = true;
    if (tag == kBackup && content.remaining() >= 2 * sizeof(uint64_t))
      handshake->backup = {content.u64(), content.u64()};
    if (tag == kZone) {
      const Zone zone{std::string(content.bytes()), content.u8()};
      if (content.ok() && !zone.name.empty()) handshake->zone = zone;
    }
    if (tag == kFormerNode && content.remaining() >= sizeof(uint64_t))
      handshake->former_node = content.u64();
    if (tag == kMovedAtIndex && content.remaining() >= sizeof(uint64_t))
      handshake->moved_at_index = content.u64();
    if (tag == kRecovery && content.remaining() >= sizeof(ClusterId)) {
      for (uint8_t& byte : handshake->recoveries.emplace_back()) byte = content.u8();
    }
    while (tag == kMemberHashes && content.remaining() >= sizeof(uint64_t))
      handshake->member_hashes.push_back(content.u64());
  }
}

std::string encode_with(const Handshake& handshake, size_t members, size_t plugins) {
  std::string out;
  Encoder e(&out);
  e.raw(kHandshakeMagic);
  e.u32(handshake.version_min);
  e.u32(handshake.version_max);
  e.raw(as_bytes(handshake.cluster.data(), handshake.cluster.size()));
  e.u64(handshake.node);
  e.bytes(handshake.name);
  e.bytes(handshake.raft_address);
  e.varint(handshake.api_addresses.size());
  for (const auto& [api, address] : handshake.api_addresses) {
    e.bytes(api);
    e.bytes(address);
  }
  e.varint(plugins);
  for (size_t i = 0; i < plugins; i++) e.bytes(handshake.plugins[i]);
  e.varint(members);
  for (size_t i = 0; i < members; i++) {
    e.u64(handshake.members[i].id);
    e.bytes(handshake.members[i].name);
    e.bytes(handshake.members[i].address);
  }
  e.bytes(encode_extension(handshake));
  append_checksum(&out);
  return out;
}

Status check_versions(uint32_t theirs_min, uint32_t theirs_max) {
  if (theirs_min > theirs_max) return corrupt_handshake("inverted version range");
  if (theirs_min <= kVersionMax && theirs_max >= kVersionMin) return Status();
  const char* remedy = theirs_max < kVersionMin
                           ? "; these versions cannot run together: stop all members, upgrade "
                             "them, and start them again"
                           : "";
  return Status(Code::kIncompatible,
                fmt::format("handshake: the peer has feature levels {}..{}, this node has {}..{}{}",
                            theirs_min, theirs_max, kVersionMin, kVersionMax, remedy));
}

void take_lists(Decoder& d, Handshake* handshake) {
  uint64_t apis = d.count(kApiBytesMin);
  for (uint64_t i = 0; i < apis && d.ok(); i++) {
    std::string api(d.bytes());
    handshake->api_addresses.emplace_back(std::move(api), d.bytes());
  }
  uint64_t plugins = d.count(kPluginBytesMin);
  for (uint64_t i = 0; i < plugins && d.ok(); i++) handshake->plugins.emplace_back(d.bytes());
  uint64_t members = d.count(kAddressBytesMin);
  for (uint64_t i = 0; i < members && d.ok(); i++) {
    HandshakeMember& member = handshake->members.emplace_back();
    member.id = d.u64();
    member.name = d.bytes();
    member.address = d.bytes();
  }
}

}  // namespace

Result<std::string> encode_handshake(const Handshake& handshake) {
  size_t members = handshake.members.size();
  size_t plugins = handshake.plugins.size();
  for (;;) {
    std::string out = encode_with(handshake, members, plugins);
    if (out.size() <= kHandshakeBytesMax) return out;
    if (members > 0) {
      members--;
    } else if (plugins > 0) {
      plugins--;
    } else {
      return Status(Code::kInvalid,
                    fmt::format("handshake: names and addresses take {} bytes; the limit is {}",
                                out.size(), kHandshakeBytesMax));
    }
  }
}

Result<Handshake> decode_handshake(Bytes bytes) {
  if (bytes.size() > kHandshakeBytesMax) return corrupt_handshake("too large");
  auto content = checked_content(bytes, "handshake");
  if (!content) return content.status();
  Decoder d(*content);
  if (d.raw(kHandshakeMagic.size()) != kHandshakeMagic)
    return corrupt_handshake("not a kvstore node");
  Handshake handshake;
  handshake.version_min = d.u32();
  handshake.version_max = d.u32();
  if (!d.ok()) return corrupt_handshake("truncated");
  if (Status s = check_versions(handshake.version_min, handshake.version_max); !s.ok()) return s;
  Bytes cluster = d.raw(handshake.cluster.size());
  std::copy(cluster.begin(), cluster.end(), handshake.cluster.begin());
  handshake.node = d.u64();
  handshake.name = d.bytes();
  handshake.raft_address = d.bytes();
  take_lists(d, &handshake);
  take_extension(d.bytes(), &handshake);
  if (!d.ok()) return corrupt_handshake("malformed or truncated");
  if (!d.done()) return corrupt_handshake("trailing bytes");
  if (handshake.node == 0) return corrupt_handshake("node id 0");
  return handshake;
}

std::string cluster_id_text(const ClusterId& id) {
  std::string out;
  for (size_t i = 0; i < id.size(); ++i) {
    if (i == 4 || i == 6 || i == 8 || i == 10) out.push_back('-');
    out += fmt::format("{:02x}", id[i]);
  }
  return out;
}

}  // namespace kvstore::wire
