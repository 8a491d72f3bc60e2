// The file `acknowledged.json`: the newest committed entry that each other member has acknowledged.
// It lets a restarted node detect that a member was restored from an old copy of its disk. An
// outdated file is harmless.
#pragma once

#include <string>
#include <vector>

#include "base/status.hpp"
#include "raft/types.hpp"

namespace kvstore::node::runtime {

// Returns an empty list if the file is missing. An unreadable file is logged and treated as
// missing. INCOMPATIBLE if it has a newer format.
Result<std::vector<raft::Holding>> read_holdings(const std::string& data_dir);
Status write_holdings(const std::string& data_dir, const std::vector<raft::Holding>& holdings);

}  // namespace kvstore::node::runtime
