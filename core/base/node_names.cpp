#include "base/node_names.hpp"

#include <cctype>
#include <map>
#include <mutex>

#include <fmt/format.h>

namespace kvstore {
namespace {

constexpr size_t kIdDigits = 16;

struct Names {
  std::mutex mutex;
  std::map<std::string, std::string, std::less<>> by_id;
};

Names& names() {
  static Names* const all = new Names;  // never freed: logging continues until exit
  return *all;
}

bool is_word(char c) {
  return std::isalnum(static_cast<unsigned char>(c)) != 0;
}

}  // namespace

void name_node(uint64_t id, const std::string& name) {
  Names& all = names();
  std::lock_guard lock(all.mutex);
  if (all.by_id.size() < kNodeNamesMax) all.by_id.emplace(fmt::format("{:016x}", id), name);
}

std::string with_node_names(const std::string& line) {
  Names& all = names();
  std::lock_guard lock(all.mutex);
  std::string out;
  for (size_t at = 0, end = 0; at < line.size(); at = end) {
    while (end < line.size() && is_word(line[end])) ++end;
    const std::string_view word = std::string_view(line).substr(at, end - at);
    out += word;
    if (word.size() == kIdDigits) {
      if (const auto found = all.by_id.find(word); found != all.by_id.end())
        out += " (" + found->second + ")";
    }
    if (end < line.size()) out += line[end++];
  }
  return out;
}

}  // namespace kvstore
