#include "kv/records/version_links.hpp"

#include <bit>
#include <limits>

namespace kvstore::kv {
namespace {

// A link is stored as its distance from the previous link, the first from the creation.  The links
// of the next version are then a prefix of these, or all of them and one to this version.
void append_link(uint64_t previous, ChangePosition link, std::string* out) {
  Encoder e(out);
  e.varint((link.revision - previous) << 1 | (link.number != 0 ? 1 : 0));
  if (link.number != 0) e.varint(link.number);
}

ChangePosition read_link(uint64_t previous, Decoder* d) {
  const uint64_t distance = d->varint();
  const bool has_number = (distance & 1) != 0;
  const uint64_t number = has_number ? d->varint() : 0;
  const bool valid = distance > 1 &&
                     distance >> 1 <= std::numeric_limits<uint64_t>::max() - previous &&
                     number <= std::numeric_limits<uint32_t>::max() && has_number == (number != 0);
  if (!valid) d->fail();
  return {previous + (distance >> 1), static_cast<uint32_t>(number)};
}

}  // namespace

std::string links_after(const Record& previous) {
  const bool links_to_previous = previous.version % 2 == 0;
  const int kept = std::popcount(previous.version) - std::countr_one(previous.version) -
                   (links_to_previous ? 1 : 0);
  Decoder d(previous.links);
  uint64_t last = previous.create_revision;
  for (int i = 0; i < kept; i++) last = read_link(last, &d).revision;
  std::string out(previous.links.substr(0, previous.links.size() - d.remaining()));
  if (links_to_previous) append_link(last, {previous.mod_revision, previous.change}, &out);
  return out;
}

void decode_links(Decoder* d, Record* record) {
  Decoder links = *d;
  uint64_t last = record->create_revision;
  for (int i = 1; i < std::popcount(record->version); i++) last = read_link(last, &links).revision;
  if (!links.ok() || (last >= record->mod_revision && record->version > 1)) return d->fail();
  record->links = d->raw(d->remaining() - links.remaining());
}

ChangePosition change_towards(const Record& version, uint64_t revision) {
  Decoder d(version.links);
  ChangePosition link{version.create_revision, 0};
  while (d.remaining() != 0) {
    link = read_link(link.revision, &d);
    if (link.revision > revision) return link;
  }
  return {version.mod_revision, version.change};
}

}  // namespace kvstore::kv
