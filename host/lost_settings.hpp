// Finds settings that the user gave, but that would silently have no effect.
#pragma once

#include <string>
#include <vector>

#include "host/json_check.hpp"
#include "host/variables.hpp"

namespace kvstore::host {

// Returns true if the loss of this dotted key may turn auth, TLS or encryption off.
bool is_protection(const std::string& key);

// Returns true if `document` shows that the loss of `key` is intended: it names other TLS files, or
// turns TLS off explicitly.
bool is_superseded(const std::string& key, const Json& document);

// Returns the dotted keys that `before` sets to other values than the defaults, and that `after`
// lacks.
std::vector<std::string> dropped_keys(const Json& before, const Json& after);

// Returns the keys of further assignments in the value of `key`, as in "a.log,auth.required=true".
std::vector<std::string> swallowed_keys(const std::string& key, const std::string& value);

// Returns the keys of the configuration, for check_variable().
std::vector<Nameable> nameable_keys();

}  // namespace kvstore::host
