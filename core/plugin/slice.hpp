// Conversions between the byte views of the ABI and of the core. Only adopt() transfers ownership.
#pragma once

#include <memory>
#include <string>

#include <kvstore/abi/base.h>

#include "base/bytes.hpp"

namespace kvstore::plugin {

inline kvs_slice to_slice(Bytes b) {
  return {as_u8(b), b.size()};
}
inline Bytes to_bytes(const kvs_slice& s) {
  return as_bytes(s.data, s.len);
}

// A kvs_slice_sink that appends to the std::string that ctx points at.
inline kvs_status append_sink(void* ctx, const kvs_slice* s) noexcept {
  static_cast<std::string*>(ctx)->append(to_bytes(*s));
  return KVS_OK;
}

// Takes ownership of a received buffer. release() runs once, when the last copy of the result is
// destroyed.
inline SharedBytes adopt(const kvs_buf& b) {
  Bytes view = as_bytes(b.data, b.len);
  if (b.release == nullptr) return SharedBytes(nullptr, view);
  return SharedBytes(std::shared_ptr<const void>(b.owner, b.release), view);
}

}  // namespace kvstore::plugin
