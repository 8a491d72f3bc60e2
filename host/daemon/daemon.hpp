// The entry point of kvstore-server and kvstore-etcd.
#pragma once

#include <string>
#include <vector>

#include "host/command_line.hpp"

namespace kvstore::host {

struct Program {
  const char* name = "kvstore-server";
  decltype(&parse_command_line) parse = parse_command_line;
  // May start in a directory that has both its own data and etcd's.  kvstore-server must keep
  // opening every directory that it has written.
  bool starts_beside_etcd_data = true;
};

// Runs the server and returns its exit code:
// - 0: stopped by SIGTERM or SIGINT.
// - 1: failed to start, or stopped because of an error.
// - 2: usage or configuration error.
//
// SIGHUP reloads the configuration. docs/reference/configuration.md lists the keys that take
// effect.
int run_daemon(const std::vector<std::string>& arguments, const Program& which = {});

}  // namespace kvstore::host
