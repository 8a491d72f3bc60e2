// Reads the backups in a destination, and marks them as verified.
#pragma once

#include "backup/catalog.hpp"
#include "backup/change_file.hpp"
#include "backup/destination.hpp"

namespace kvstore::backup {

Result<Contents> read_contents(Destination& destination);

// Reads and checks one file.  Errors are those of ChangeReader, and name the file.  The delivered
// changes and *rules are valid only if the call succeeds.
Status read_changes(Destination& destination, const Catalog& catalog, const ChangeFile& file,
                    const seal::KeyPtr& key, ChangeSink sink, RuleChanges* rules = nullptr);

// Stores a small file.
Status put_marker(Destination& destination, const std::string& path, Bytes text);
// Records that the chain was verified.  Pruning keeps the newest verified chain.
Status mark_verified(Destination& destination, const Catalog& catalog, const Chain& chain);
// Records the name of the keyspace, which its cluster id no longer reveals once it is deleted.
Status mark_keyspace(Destination& destination, const Catalog& catalog, const std::string& name);

}  // namespace kvstore::backup
