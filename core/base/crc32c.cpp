#include "base/crc32c.hpp"

#include <kvstore/sdk/crc32c.hpp>

namespace kvstore {

uint32_t crc32c(uint32_t crc, Bytes bytes) {
  return sdk::crc32c(bytes.data(), bytes.size(), crc);
}

}  // namespace kvstore
