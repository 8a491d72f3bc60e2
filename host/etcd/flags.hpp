// Reads etcd's flags from the arguments and the environment, or from its YAML file.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.hpp"

namespace kvstore::host::etcd {

struct FlagValue {
  std::string source;  // for messages: "--name", "ETCD_NAME" or "FILE: name"
  std::string text;    // of a boolean: "true" or "false"
};

struct Flags {
  std::map<std::string_view, FlagValue> values;  // by FlagSpec::name; none is empty
  std::vector<std::string> forwarded;            // arguments for kvstore-server's parser
  std::vector<std::string> warnings;
};

// `arguments` starts with the program name.  `variables` is a list like environ.  Fails for a flag
// that is unknown or refused.
Result<Flags> read_flags(const std::vector<std::string>& arguments, const char* const* variables);

}  // namespace kvstore::host::etcd
