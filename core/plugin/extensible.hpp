// Reads the structs of the ABI that begin with struct_size. An older plugin passes shorter ones.
#pragma once

#include <algorithm>
#include <cstdint>
#include <cstring>

namespace kvstore::plugin {

// Returns false if `s` is null, or its size does not cover the first two members. No version of any
// struct is that short.
template <typename T>
bool has_size(const T* s) {
  return s != nullptr && s->struct_size >= 2 * sizeof(uint32_t);
}

// Returns a copy of the current size. Members that the plugin does not know are zero. The first
// `bytes_min` bytes are copied whatever struct_size says.
template <typename T>
T full_copy(const T* s, uint32_t bytes_min = 0) {
  T out{};
  if (s->struct_size >= sizeof out) {
    std::memcpy(&out, s, sizeof out);  // a constant size needs no call
  } else {
    std::memcpy(&out, s, std::max(s->struct_size, bytes_min));
  }
  out.struct_size = sizeof out;
  return out;
}

}  // namespace kvstore::plugin
