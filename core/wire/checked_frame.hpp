// The checksum at the end of every small frame: a CRC-32C of all preceding bytes.
#pragma once

#include <string>

#include "base/bytes.hpp"
#include "base/status.hpp"

namespace kvstore::wire {

void append_checksum(std::string* frame);
// Returns the frame without its checksum, or CORRUPT with a message that begins with `what`.
Result<Bytes> checked_content(Bytes frame, const char* what);

}  // namespace kvstore::wire
