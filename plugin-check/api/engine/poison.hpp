// Overwrites data that a plugin has borrowed, so that using it after the callback is noticed.
#pragma once

#include <cstring>
#include <initializer_list>
#include <string>
#include <type_traits>

namespace kvstore::check {

template <typename Struct>
void poison(Struct* borrowed) {
  static_assert(std::is_trivially_copyable_v<Struct>);
  ::explicit_bzero(borrowed, sizeof *borrowed);
}

inline void poison(std::initializer_list<std::string*> borrowed) {
  for (std::string* bytes : borrowed) ::explicit_bzero(bytes->data(), bytes->size());
}

}  // namespace kvstore::check
