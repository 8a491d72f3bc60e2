// The checksum of value files and of LevelDB's journal.
#pragma once

#include <cstddef>
#include <cstdint>

#include <isa-l/crc.h>

namespace kvstore::storage_leveldb {

// `size` must be below 2 GiB.
inline uint32_t crc32c(const void* data, size_t size) {
  auto* bytes = static_cast<unsigned char*>(const_cast<void*>(data));  // ISA-L only reads it
  return ~crc32_iscsi(bytes, static_cast<int>(size), 0xffffffff);
}

}  // namespace kvstore::storage_leveldb
