// Node names for the log.  Log lines identify a node by 16 hexadecimal digits, and its name is
// inserted after them.  [any-thread]
#pragma once

#include <cstdint>
#include <string>

namespace kvstore {

// Maximum number of names.  Further ids are logged without a name.
inline constexpr size_t kNodeNamesMax = 256;

void name_node(uint64_t id, const std::string& name);

// Returns the line with "(name)" after each id whose name is known.
std::string with_node_names(const std::string& line);

}  // namespace kvstore
