// Selects and removes the files that are no longer needed.
#pragma once

#include "backup/catalog.hpp"

namespace kvstore::backup {

// A file is kept if any rule keeps it.  Ages are measured from the newest base, not from the
// present, so nothing expires while no backups are made.
struct Retention {
  // These two keep bases together with all later changes.
  uint64_t last = 1;   // the number of newest bases; at least 1
  uint64_t hours = 0;  // the bases that are needed to restore any moment of this many hours
  // These keep the newest base of this many days, weeks and months (UTC) that have one.
  uint64_t daily = 0, weekly = 0, monthly = 0;
};

// Parses a text such as "last=8,daily=7".
Result<Retention> parse_retention(Bytes text);
std::string retention_text(const Retention& retention);

// Returns the rules that keep every file which one of these keeps.
Retention combine(Retention one, const Retention& other);

// The result never contains a file of the newest verified chain.  Removing any part of the result
// leaves the kept chains intact.
std::vector<StoredFile> obsolete_files(const Catalog& catalog, const Retention& retention,
                                       uint64_t now_ms = UINT64_MAX);

Status remove_files(Destination& destination, const std::vector<StoredFile>& files);

}  // namespace kvstore::backup
