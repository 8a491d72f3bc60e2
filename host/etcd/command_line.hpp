// The command line of kvstore-etcd.
#pragma once

#include "host/command_line.hpp"

namespace kvstore::host::etcd {

// Like host::parse_command_line().  kvstore's own flags and variables override those of etcd.
Result<CommandLine> parse_command_line(const std::vector<std::string>& arguments,
                                       const Environment& environment,
                                       const std::string& program_dir, const std::string& version);

}  // namespace kvstore::host::etcd
