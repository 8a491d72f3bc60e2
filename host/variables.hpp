// Finds environment variables that look like a setting, but that no program reads.  The server and
// kvstore-client both use it, because they often share an environment.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/status.hpp"

namespace kvstore::host {

// A setting that a user could mean by a variable.
struct Nameable {
  std::string name;    // without KVSTORE_, in any case and with any separators: "auth.required"
  std::string remedy;  // says how to set it
};

// Returns the setting that the variable KVSTORE_NAME sets.
Nameable nameable_variable(const std::string& variable);

// Returns the names of the KVSTORE_* variables that have a value, and that are meant for no
// program.  `variables` is a list like environ.
std::vector<std::string> unknown_variables(const char* const* variables);

// INVALID if an unknown variable names one of `settings`, or nearly does.  Of several that fit
// equally well, the message names the first.
Status check_variable(const std::string& variable, const std::vector<Nameable>& settings);

// Returns true for a variable that Kubernetes sets for a service.  `name` lacks its first word.
bool describes_service(const std::string& name, std::string_view value);

}  // namespace kvstore::host
