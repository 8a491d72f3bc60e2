#include "wire/hello.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "base/codec.hpp"
#include "wire/checked_frame.hpp"

namespace kvstore::wire {
namespace {

constexpr Bytes kHelloMagic = "KVSH";
// Minimum encoded size of an element of each list.
constexpr size_t kApiBytesMin = 2;
constexpr size_t kPluginBytesMin = 1;
constexpr size_t kAddressBytesMin = 10;
// Fields of the extension: tag varint, content bytes.  Unknown ones are skipped.
constexpr uint64_t kBootstrap = 1;
constexpr uint64_t kMemberHashes = 4;

Status corrupt_hello(const char* what) {
  return Status(Code::kCorrupt, fmt::format("handshake: {}", what));
}

std::string encode_extension(const Hello& hello) {
  std::string out, bootstrap, hashes;
  Encoder e(&out);
  if (hello.empty || hello.initial_members != 0) {
    Encoder content(&bootstrap);
    content.u8(hello.empty ? 1 : 0);
    content.u64(hello.initial_members);
    e.varint(kBootstrap);
    e.bytes(bootstrap);
  }
  for (uint64_t hash : hello.member_hashes) Encoder(&hashes).u64(hash);
  if (hashes.empty()) return out;
  e.varint(kMemberHashes);
  e.bytes(hashes);
  return out;
}

void take_extension(Bytes extension, Hello* hello) {
  Decoder fields(extension);
  while (fields.remaining() > 0) {
    const uint64_t tag = fields.varint();
    Decoder content(fields.bytes());
    if (!fields.ok()) return;
    if (tag == kBootstrap && content.remaining() >= 1 + sizeof(uint64_t)) {
      hello->empty = content.u8() == 1;
      hello->initial_members = content.u64();
    }
    while (tag == kMemberHashes && content.remaining() >= sizeof(uint64_t))
      hello->member_hashes.push_back(content.u64());
  }
}

std::string encode_with(const Hello& hello, size_t members, size_t plugins) {
  std::string out;
  Encoder e(&out);
  e.raw(kHelloMagic);
  e.u32(hello.version_min);
  e.u32(hello.version_max);
  e.raw(as_bytes(hello.cluster.data(), hello.cluster.size()));
  e.u64(hello.node);
  e.bytes(hello.name);
  e.bytes(hello.raft_address);
  e.varint(hello.api_addresses.size());
  for (const auto& [api, address] : hello.api_addresses) {
    e.bytes(api);
    e.bytes(address);
  }
  e.varint(plugins);
  for (size_t i = 0; i < plugins; i++) e.bytes(hello.plugins[i]);
  e.varint(members);
  for (size_t i = 0; i < members; i++) {
    e.u64(hello.members[i].id);
    e.bytes(hello.members[i].name);
    e.bytes(hello.members[i].address);
  }
  e.bytes(encode_extension(hello));
  append_checksum(&out);
  return out;
}

Status check_versions(uint32_t theirs_min, uint32_t theirs_max) {
  if (theirs_min > theirs_max) return corrupt_hello("inverted version range");
  if (theirs_min <= kVersionMax && theirs_max >= kVersionMin) return Status();
  return Status(Code::kIncompatible,
                fmt::format("handshake: the peer has feature levels {}..{}, this node has {}..{}",
                            theirs_min, theirs_max, kVersionMin, kVersionMax));
}

void take_lists(Decoder& d, Hello* hello) {
  uint64_t apis = d.count(kApiBytesMin);
  for (uint64_t i = 0; i < apis && d.ok(); i++) {
    std::string api(d.bytes());
    hello->api_addresses.emplace_back(std::move(api), d.bytes());
  }
  uint64_t plugins = d.count(kPluginBytesMin);
  for (uint64_t i = 0; i < plugins && d.ok(); i++) hello->plugins.emplace_back(d.bytes());
  uint64_t members = d.count(kAddressBytesMin);
  for (uint64_t i = 0; i < members && d.ok(); i++) {
    HelloMember& member = hello->members.emplace_back();
    member.id = d.u64();
    member.name = d.bytes();
    member.address = d.bytes();
  }
}

}  // namespace

Result<std::string> encode_hello(const Hello& hello) {
  size_t members = hello.members.size();
  size_t plugins = hello.plugins.size();
  for (;;) {
    std::string out = encode_with(hello, members, plugins);
    if (out.size() <= kHelloBytesMax) return out;
    if (members > 0) {
      members--;
    } else if (plugins > 0) {
      plugins--;
    } else {
      return Status(Code::kInvalid,
                    fmt::format("handshake: names and addresses take {} bytes; the limit is {}",
                                out.size(), kHelloBytesMax));
    }
  }
}

Result<Hello> decode_hello(Bytes bytes) {
  if (bytes.size() > kHelloBytesMax) return corrupt_hello("too large");
  auto content = checked_content(bytes, "handshake");
  if (!content) return content.status();
  Decoder d(*content);
  if (d.raw(kHelloMagic.size()) != kHelloMagic) return corrupt_hello("not a kvstore node");
  Hello hello;
  hello.version_min = d.u32();
  hello.version_max = d.u32();
  if (!d.ok()) return corrupt_hello("truncated");
  if (Status s = check_versions(hello.version_min, hello.version_max); !s.ok()) return s;
  Bytes cluster = d.raw(hello.cluster.size());
  std::copy(cluster.begin(), cluster.end(), hello.cluster.begin());
  hello.node = d.u64();
  hello.name = d.bytes();
  hello.raft_address = d.bytes();
  take_lists(d, &hello);
  take_extension(d.bytes(), &hello);
  if (!d.ok()) return corrupt_hello("malformed or truncated");
  if (!d.done()) return corrupt_hello("trailing bytes");
  if (hello.node == 0) return corrupt_hello("node id 0");
  return hello;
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
