// Replaces base/crc32c.cpp in the fuzz programs: every checksum is 0, so that mutated bytes get
// past the checksums and into the code behind them.  tests/unit/wire checks that wrong checksums
// are rejected.
#include "base/crc32c.hpp"

namespace kvstore {

uint32_t crc32c(uint32_t, Bytes) {
  return 0;
}

}  // namespace kvstore
