// CRC-32C.  Needs ISA-L.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include <isa-l/crc.h>

namespace kvstore::sdk {

// `previous` is the checksum of the bytes before these.
inline uint32_t crc32c(const void* data, size_t bytes, uint32_t previous = 0) {
  constexpr size_t kPieceBytes = size_t{1} << 30;                      // ISA-L takes an int
  auto* input = static_cast<unsigned char*>(const_cast<void*>(data));  // and only reads it
  uint32_t state = ~previous;
  for (size_t at = 0; at < bytes; at += kPieceBytes) {
    state = crc32_iscsi(input + at, static_cast<int>(std::min(bytes - at, kPieceBytes)), state);
  }
  return ~state;
}

}  // namespace kvstore::sdk
