// Reads the structs of the ABI that begin with struct_size. An older plugin passes shorter ones.
#pragma once

#include <cstdint>
#include <cstring>

namespace kvstore::plugin {

// Returns false if `s` is null, or its size does not cover the first two members. No version of any
// struct is that short.
template <typename T>
bool has_size(const T* s) {
  return s != nullptr && s->struct_size >= 2 * sizeof(uint32_t);
}

// Returns a copy of the current size. Members that the plugin does not know are zero.
template <typename T>
T full_copy(const T* s) {
  T out{};
  if (s->struct_size >= sizeof out) {
    std::memcpy(&out, s, sizeof out);  // a constant size needs no call
  } else {
    std::memcpy(&out, s, s->struct_size);
  }
  out.struct_size = sizeof out;
  return out;
}

}  // namespace kvstore::plugin
