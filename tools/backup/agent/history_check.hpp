// Checks that the history of a cluster is still the one that was recorded.
//
// A cluster that is started from a copy of its disks keeps its id, and reuses revisions.  They get
// other times than before, so a revision and its time identify a history.
#pragma once

#include "backup/agent/session.hpp"

namespace kvstore::backup {

enum class History {
  kSame,
  kOther,
  kUnknown,  // the revisions are compacted, or have no times
};

// Compares the revisions of `file`, which need not be stored, with its time.  `server` is the
// argument of Session::connect().  A mark has no time and fits every history, so the newest
// recorded change decides if the cluster has a mark at the end of `file`.
client::Result<History> compare_history(const Session& session, size_t server,
                                        const ChangeFile& file,
                                        FunctionRef<std::optional<ChangeFile>()> newest_change);
// Compares the last change file, which must exist.
client::Result<History> compare_history(const Session& session, size_t server,
                                        const Catalog& catalog);
// The time of a base is from another clock than those of revisions, so the result is never kOther.
client::Result<History> compare_history(const Session& session, size_t server,
                                        const BaseFile& base);

// The error with which an agent exits if the history is not the same.
client::Error other_history(const std::string& destination, const std::string& cluster,
                            uint64_t lost_revision);

}  // namespace kvstore::backup
