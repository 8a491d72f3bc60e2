// Skip links from a version of a key to older versions.  They let a search for an old revision skip
// most of the versions in between.
//
// Version n links to the versions whose numbers are n with its lowest set bits cleared, one after
// the other: 13 (binary 1101) links to 12 (1100) and 8 (1000).  A search among n versions reads at
// most about 2 log2(n) of them.
#pragma once

#include <string>

#include "base/codec.hpp"
#include "kv/records/record.hpp"

namespace kvstore::kv {

// Record::links of the version that follows `previous`.
std::string links_after(const Record& previous);

// Sets the links of a record whose revisions and version are known.  Fails the decoder if
// links_after() could not have produced them.
void decode_links(Decoder* d, Record* record);

// Returns the next step of a search from a version newer than `revision`.  Among the changes that
// wrote this version and its linked versions, that is the oldest one after `revision`.  The search
// continues at the version that this change replaced.
ChangePosition change_towards(const Record& version, uint64_t revision);

}  // namespace kvstore::kv
