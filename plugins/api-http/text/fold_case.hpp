// Comparing UTF-8 text without regard to case.
#pragma once

#include <string>
#include <string_view>

namespace kvstore::http {

// Replaces each character with its lower case, which may have another number of bytes. Bytes that
// are not UTF-8 stay as they are.
std::string fold_case(std::string_view text);

}  // namespace kvstore::http
