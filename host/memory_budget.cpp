#include "host/memory_budget.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>

#include <unistd.h>

// That of jemalloc, which a build with a sanitizer lacks.
extern "C" [[gnu::weak]] int mallctl(const char*, void*, size_t*, void*, size_t);

namespace kvstore::host {
namespace {

// A container sees its own cgroup at the top, and may not see the folders of the path.
uint64_t lowest_limit(const std::string& top, std::filesystem::path group, const char* file) {
  uint64_t lowest = UINT64_MAX;
  for (bool is_top = false; !is_top; group = group.parent_path()) {
    is_top = !group.has_relative_path();
    uint64_t limit = 0;  // the text "max" is no number
    if (std::ifstream(top + (group / file).string()) >> limit) lowest = std::min(lowest, limit);
  }
  return lowest;
}

}  // namespace

uint64_t memory_limit_bytes(const std::string& root) {
  auto limit = static_cast<uint64_t>(::sysconf(_SC_PHYS_PAGES) * ::sysconf(_SC_PAGESIZE));
  const std::string top = root + "/sys/fs/cgroup";
  std::ifstream groups(root + "/proc/self/cgroup");
  for (std::string line; std::getline(groups, line);) {  // "ID:CONTROLLERS:PATH"
    const std::string path = line.substr(std::min(line.find('/'), line.size()));
    if (line.starts_with("0::")) {
      limit = std::min(
          {limit, lowest_limit(top, path, "memory.max"), lowest_limit(top, path, "memory.high")});
    } else if (line.find(":memory:") != std::string::npos) {
      limit = std::min(limit, lowest_limit(top + "/memory", path, "memory.limit_in_bytes"));
    }
  }
  return limit;
}

void adapt_allocator(uint64_t budget_bytes) {
  if (mallctl == nullptr || budget_bytes > uint64_t{1} << 30) return;
  ssize_t decay_ms = 100;
  for (const char* name : {"arenas.dirty_decay_ms", "arena.0.dirty_decay_ms"})
    mallctl(name, nullptr, nullptr, &decay_ms, sizeof decay_ms);
}

std::optional<uint64_t> lowered_default(const Json& setting, const Json& usual,
                                        uint64_t budget_bytes) {
  const auto divisor = setting.find("x-memory-divisor");
  if (divisor == setting.end() || !divisor->is_number_unsigned() || *divisor == 0 ||
      !usual.is_number_unsigned())
    return std::nullopt;
  const uint64_t share =
      std::max(budget_bytes / divisor->get<uint64_t>(), setting.value("minimum", uint64_t{1}));
  return share < usual.get<uint64_t>() ? std::optional(share) : std::nullopt;
}

}  // namespace kvstore::host
