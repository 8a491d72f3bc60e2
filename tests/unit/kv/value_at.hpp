// Reads a key at an old revision.
#pragma once

#include "kv/read/reader.hpp"
#include "kv_testing.hpp"

namespace kvstore::kv::test {

// Returns the value, or the name of the error.
inline std::string value_at(Machine& m, const std::string& key, uint64_t revision) {
  auto view = m.store.open_view();
  auto at = resolve_revision(*read_revisions(**view), revision);
  if (!at) return std::string(code_name(at.status().code()));
  std::string value;
  Status s = read_item(**view, *at, key, [&](const ItemView& item) {
    value = item.value;
    return true;
  });
  return s.ok() ? value : std::string(code_name(s.code()));
}

}  // namespace kvstore::kv::test
