#include "trace.hpp"

#include <cstring>
#include <functional>
#include <string_view>

namespace kvstore::check::disk {

PagePtr make_page(const char* bytes) {
  auto page = std::make_shared<Page>();
  std::memcpy(page->bytes.data(), bytes, kPageBytes);
  page->hash = std::hash<std::string_view>()({bytes, kPageBytes});
  return page;
}

const char* Content::page(uint64_t number) const {
  static constexpr char kHole[kPageBytes] = {};
  const auto it = pages.find(number);
  return it == pages.end() ? kHole : it->second->bytes.data();
}

void Content::resize(uint64_t new_size) {
  size = new_size;
  pages.erase(pages.lower_bound(pages_in(size)), pages.end());
  const auto last = pages.find(size / kPageBytes);
  if (last == pages.end()) return;
  char bytes[kPageBytes] = {};
  std::memcpy(bytes, last->second->bytes.data(), size % kPageBytes);
  last->second = make_page(bytes);
}

}  // namespace kvstore::check::disk
