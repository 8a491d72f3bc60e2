#include "request_id.hpp"

#include <algorithm>
#include <cstdio>
#include <iomanip>
#include <random>
#include <sstream>

namespace kvstore::client {

std::string random_request_id() {
  std::random_device device;  // not seeded, so identical processes get different ids
  char id[33];
  std::snprintf(id, sizeof id, "%08x%08x%08x%08x", device(), device(), device(), device());
  return id;
}

bool is_request_id(std::string_view text) {
  constexpr size_t kBytesMax = 128;
  return !text.empty() && text.size() <= kBytesMax &&
         std::all_of(text.begin(), text.end(), [](char c) { return c > ' ' && c < '\x7f'; });
}

std::string quoted_string(std::string_view text) {
  return (std::ostringstream() << std::quoted(text)).str();
}

}  // namespace kvstore::client
