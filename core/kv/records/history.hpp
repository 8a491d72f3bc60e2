// The stored history: the changes by revision, each with the version that it replaced or deleted,
// and the positions of the deletions of each key.
//
// A version written at `mod_revision` and replaced at revision S is visible at the revisions
// mod_revision <= r < S.  A search for revision r starts at the latest version and follows links
// (version_links.hpp).  If the key does not exist or was created after r, the search starts at its
// first deletion after r.
#pragma once

#include <cstdint>
#include <string>

#include "kv/types.hpp"

namespace kvstore::kv {

// ---- table 3

// Orders by key, then by revision; deletions_begin(key) <= deletion_key(key, any) <
// deletions_end(key), and nothing of another key lies between these two.
std::string deletion_key(Bytes key, uint64_t revision);
std::string deletions_begin(Bytes key);
std::string deletions_end(Bytes key);

// Returns the encoded user key, for checking whether two deletion keys share it.  Empty if the
// input is too short.
Bytes deletion_prefix(Bytes deletion_key);

struct DeletionKey {
  std::string key;
  uint64_t revision = 0;
};
// CORRUPT for anything that deletion_key() cannot produce.
Result<DeletionKey> parse_deletion_key(Bytes bytes);

// The value: the number of the change that deleted the key, within its revision.
std::string encode_deletion(uint32_t change);
Result<uint32_t> decode_deletion(Bytes bytes);

// ---- table 4

// A revision has one change per key, in the order in which the keys were first modified.
std::string change_key(ChangePosition position);
Result<ChangePosition> parse_change_key(Bytes bytes);

// The fields borrow from the buffer that was decoded, or from the data to be encoded.
struct Change {
  Bytes key;
  Bytes before;            // the encoded previous version; empty: the key did not exist
  bool has_after = false;  // the key exists after the revision
  // The previous version was deleted, as also recorded in table 3.  The same transaction may have
  // recreated the key.
  bool deleted = false;
  // The new version took over the parts of the previous one, so they outlive this change.
  bool parts_kept = false;
  Origin origin = {};  // empty below kOriginLevel
};
std::string encode_change(const Change& change);
Result<Change> decode_change(Bytes bytes);

// The size of a change for retention: its key, the previous value with its parts, and a constant
// for the stored pairs.
uint64_t change_cost(Bytes key, uint64_t value_bytes_before);

}  // namespace kvstore::kv
