// Proves that a backup can be restored, with a temporary kvstore-server.
#pragma once

#include <cstdint>

#include "options.hpp"
#include "restore/moment.hpp"

namespace kvstore::cli {

// Restores the reader's moment in $TMPDIR, reads every key from the server, and compares the keys
// with those that restore::read_keys() computes.  Returns their number.  `key` is that of
// options.key_file.  Removes the server's settings from this process's environment.
//
// The server listens on loopback and requires a random password.  It encrypts its data with a
// random key that is never stored.  SIGHUP, SIGINT and SIGTERM cancel `source`, which the reader
// uses.  They end the process after the files are removed.
Result<uint64_t> run_trial_restore(restore::MomentReader* reader, backup::Destination* source,
                                   const seal::KeyPtr& key, uint64_t new_revision,
                                   const Options& options, Io& io);

}  // namespace kvstore::cli
