// Support for the commands that ask each keyspace of a running cluster.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/function_ref.hpp"
#include "json_out.hpp"
#include "run.hpp"

namespace kvstore::cli {

// Returns the keyspaces besides `default` that the command covers: none if the user has selected a
// keyspace, or if the port is that of another one.
client::Result<std::vector<client::Keyspace>> other_keyspaces(const Options& options,
                                                              client::Client& client);

// Calls `run` with a client of each keyspace, also after a failure.  Returns the first error, with
// the names and the messages of all that have failed.
using KeyspaceStep = FunctionRef<std::optional<client::Error>(const std::string&, client::Client&)>;
std::optional<client::Error> in_each(const Options& options,
                                     const std::vector<client::Keyspace>& keyspaces,
                                     KeyspaceStep run);

}  // namespace kvstore::cli
