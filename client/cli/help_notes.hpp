// The details that the help of a command gives after its options.
#pragma once

#include <string_view>

namespace kvstore::cli {

// Returns the paragraphs for a command such as "backup run", or an empty text.
std::string_view notes_of(std::string_view command);

}  // namespace kvstore::cli
