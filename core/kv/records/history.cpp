#include "kv/records/history.hpp"

#include <algorithm>
#include <limits>

#include "base/codec.hpp"

namespace kvstore::kv {
namespace {

// A deletion key escapes 0x00 as 0x00 0xff and terminates the user key with 0x00 0x00.  This
// preserves the key order and ensures that no encoded key is a prefix of another.
constexpr char kZero = '\0';
constexpr char kZeroInside = '\xff';
constexpr size_t kEndBytes = 2;
constexpr size_t kRevisionBytes = sizeof(uint64_t);

constexpr uint8_t kChangeFormat = 2;
constexpr uint8_t kOriginChangeFormat = 3;
constexpr uint8_t kHasAfter = 1;
constexpr uint8_t kDeleted = 2;
constexpr uint8_t kPartsKept = 4;
constexpr uint8_t kExpired = 8;
constexpr uint64_t kPairsOverheadBytes = 64;

}  // namespace

std::string deletions_begin(Bytes key) {
  std::string out;
  out.reserve(key.size() + kEndBytes + kRevisionBytes +
              static_cast<size_t>(std::count(key.begin(), key.end(), kZero)));
  for (char c : key) {
    out.push_back(c);
    if (c == kZero) out.push_back(kZeroInside);
  }
  out.append(kEndBytes, kZero);
  return out;
}

std::string deletions_end(Bytes key) {
  std::string out = deletions_begin(key);
  out.back() = '\1';
  return out;
}

std::string deletion_key(Bytes key, uint64_t revision) {
  std::string out = deletions_begin(key);
  append_be64(&out, revision);
  return out;
}

Bytes deletion_prefix(Bytes deletion_key) {
  return deletion_key.substr(0,
                             deletion_key.size() - std::min(deletion_key.size(), kRevisionBytes));
}

Result<DeletionKey> parse_deletion_key(Bytes bytes) {
  DeletionKey out;
  out.key.reserve(bytes.size());
  size_t i = 0;
  for (; i < bytes.size(); i++) {
    out.key.push_back(bytes[i]);
    if (bytes[i] != kZero) continue;
    if (++i < bytes.size() && bytes[i] == kZeroInside) continue;
    out.key.pop_back();
    break;
  }
  const bool ended = i < bytes.size() && bytes[i] == kZero;
  if (!ended || out.key.empty() || bytes.size() - i - 1 != kRevisionBytes)
    return corrupt("deletion key: malformed");
  out.revision = read_be64(bytes.data() + i + 1);
  if (out.revision == 0) return corrupt("deletion key: revision 0");
  return out;
}

std::string encode_deletion(uint32_t change) {
  std::string out;
  Encoder(&out).varint(change);
  return out;
}

Result<uint32_t> decode_deletion(Bytes bytes) {
  Decoder d(bytes);
  const uint64_t change = d.varint();
  if (!d.done() || change > std::numeric_limits<uint32_t>::max())
    return corrupt("deletion: malformed");
  return static_cast<uint32_t>(change);
}

std::string change_key(ChangePosition position) {
  std::string key;
  append_be64(&key, position.revision);
  append_be32(&key, position.number);
  return key;
}

Result<ChangePosition> parse_change_key(Bytes bytes) {
  if (bytes.size() != sizeof(uint64_t) + sizeof(uint32_t)) return corrupt("change key: wrong size");
  ChangePosition position{read_be64(bytes.data()), read_be32(bytes.data() + sizeof(uint64_t))};
  if (position.revision == 0) return corrupt("change key: revision 0");
  return position;
}

std::string encode_change(const Change& change) {
  constexpr size_t kHeadBytes = 24;
  const bool has_origin = change.origin != Origin();
  std::string out;
  out.reserve(kHeadBytes + change.key.size() + change.before.size());
  Encoder e(&out);
  e.u8(has_origin ? kOriginChangeFormat : kChangeFormat);
  e.u8(static_cast<uint8_t>((change.has_after ? kHasAfter : 0) | (change.deleted ? kDeleted : 0) |
                            (change.parts_kept ? kPartsKept : 0) |
                            (change.origin.expired ? kExpired : 0)));
  if (has_origin) {
    e.varint(change.origin.time_ms);
    e.varint(change.origin.user);
  }
  e.bytes(change.key);
  e.raw(change.before);
  return out;
}

Result<Change> decode_change(Bytes bytes) {
  Decoder d(bytes);
  const uint8_t format = d.u8();
  if (format != kChangeFormat && format != kOriginChangeFormat)
    return corrupt("change: unknown format");
  uint8_t flags = d.u8();
  Change change;
  if (format == kOriginChangeFormat) {
    change.origin = {d.varint(), d.varint(), (flags & kExpired) != 0};
    flags = static_cast<uint8_t>(flags & ~kExpired);
    if (change.origin == Origin()) d.fail();
  }
  change.has_after = (flags & kHasAfter) != 0;
  change.deleted = (flags & kDeleted) != 0;
  change.parts_kept = (flags & kPartsKept) != 0;
  change.key = d.bytes();
  change.before = d.raw(d.remaining());
  const bool known = change.parts_kept ? flags == (kHasAfter | kPartsKept) && !change.before.empty()
                                       : (flags & ~(kHasAfter | kDeleted)) == 0;
  // A key that did not exist was created; one that does not exist any more was deleted.
  const bool possible = change.before.empty() ? change.has_after && !change.deleted
                                              : change.has_after || change.deleted;
  if (!d.ok() || !known || !possible || change.key.empty()) return corrupt("change: malformed");
  return change;
}

uint64_t change_cost(Bytes key, uint64_t value_bytes_before) {
  return kPairsOverheadBytes + key.size() + value_bytes_before;
}

}  // namespace kvstore::kv
