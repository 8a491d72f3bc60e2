// Lets the data directory remember history.keep, so that one start without that setting, or without
// the compatibility etcd, discards no history that its clients rely on.
#pragma once

#include "host/config.hpp"

namespace kvstore::host {

// Takes history.keep from the data directory if the configuration does not name it.
void recall_history(Config* config);

// Call while the server runs.  A failure is only logged, because a node must start on a full disk.
void record_history(const std::string& data_dir, const HistoryConfig& history);

}  // namespace kvstore::host
