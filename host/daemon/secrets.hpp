// The daemon's master keys, and the protection of its memory.
#pragma once

#include "host/config.hpp"
#include "host/key_source.hpp"
#include "runtime/server.hpp"

namespace kvstore::host {

// Loads all configured keys.  An error starts with the configuration key.
Result<node::runtime::MasterKeys> load_master_keys(const EncryptionConfig& config,
                                                   KeySources* sources);

// Reads the master keys again and applies them to the running server.
Status reload_master_keys(EncryptionConfig config, KeySources* sources,
                          node::runtime::Server* server);

// Keeps the memory of this process out of core dumps.  Logs a failure.
void forbid_core_dumps();

void warn_if_root();

}  // namespace kvstore::host
