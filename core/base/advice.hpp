// Parts of error messages that several modules give.
#pragma once

namespace kvstore {

// Follows the advice to empty a data directory.
inline constexpr const char* kHowToEmpty = " (to empty it: kvstore-client data-dir set-aside DIR)";

}  // namespace kvstore
