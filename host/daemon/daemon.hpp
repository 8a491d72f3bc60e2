// The entry point of kvstore-server.
#pragma once

#include <string>
#include <vector>

namespace kvstore::host {

// Runs the server and returns its exit code:
// - 0: stopped by SIGTERM or SIGINT.
// - 1: failed to start, or stopped because of an error.
// - 2: usage or configuration error.
//
// SIGHUP reloads the configuration. docs/configuration.md lists the keys that take effect.
int run_daemon(const std::vector<std::string>& arguments);

}  // namespace kvstore::host
