// Builds a plugin that forwards to a good one, except for one deliberate fault.
//
// The environment chooses both: KVS_WRAPPED is the good plugin's file, and KVS_SABOTAGE names the
// fault.  Without a fault, the wrapper must behave like the good plugin.
#pragma once

#include <cstdio>
#include <cstdlib>
#include <string_view>

#include <kvstore/abi/plugin.h>

#include <dlfcn.h>

namespace kvstore::sabotage {

// Returns true if this is the chosen fault.
inline bool is(std::string_view name) {
  static const char* const chosen = std::getenv("KVS_SABOTAGE");
  return chosen != nullptr && name == chosen;
}

// The manifest of the good plugin.
inline const kvs_plugin_manifest& wrapped() {
  static const kvs_plugin_manifest* const manifest = [] {
    const char* path = std::getenv("KVS_WRAPPED");
    void* library = path == nullptr ? nullptr : ::dlopen(path, RTLD_NOW | RTLD_LOCAL);
    if (library == nullptr) {
      std::fputs("KVS_WRAPPED does not name a plugin\n", stderr);
      std::abort();
    }
    return reinterpret_cast<kvs_plugin_entry_fn>(::dlsym(library, KVS_PLUGIN_ENTRY_NAME))();
  }();
  return *manifest;
}

// A table of the good plugin.  Requires load().
template <typename Table>
const Table& good(const char* id) {
  return *static_cast<const Table*>(wrapped().get_interface(id));
}

// Implements get_interface.  The table `id` is a copy that `change` has modified.
template <typename Table>
const void* changed_interface(const char* wanted, const char* id, void (*change)(Table&)) {
  const void* found = wrapped().get_interface(wanted);
  if (found == nullptr || std::string_view(wanted) != id) return found;
  static const Table table = [&] {
    Table copy = *static_cast<const Table*>(found);
    change(copy);
    return copy;
  }();
  return &table;
}

}  // namespace kvstore::sabotage

// Defines the entry point of a wrapper for one interface.  `change` is a void(Table&).
#define KVS_WRAPPER_ENTRY(Table, id, change)                                         \
  extern "C" KVS_EXPORT const kvs_plugin_manifest* kvs_plugin_entry(void) noexcept { \
    static const kvs_plugin_manifest manifest = [] {                                 \
      kvs_plugin_manifest m = ::kvstore::sabotage::wrapped();                        \
      m.get_interface = [](const char* wanted) noexcept {                            \
        return ::kvstore::sabotage::changed_interface<Table>(wanted, id, change);    \
      };                                                                             \
      return m;                                                                      \
    }();                                                                             \
    return &manifest;                                                                \
  }
