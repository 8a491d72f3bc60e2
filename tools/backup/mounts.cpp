#include "backup/mounts.hpp"

#include <array>
#include <filesystem>

#include <fmt/format.h>
#include <mntent.h>

namespace kvstore::backup {
namespace {

// Returns the deepest folder in a table of mounts that contains `path`.
std::string deepest_mount(const char* table, const std::string& path) {
  std::error_code ignored;
  // This also triggers an automatic mount.
  const std::string real =
      std::filesystem::weakly_canonical(std::filesystem::absolute(path, ignored) / ".", ignored) /
      "";
  std::string deepest = "/";
  FILE* file = ::setmntent(table, "re");
  if (file == nullptr) return deepest;
  mntent entry{};
  std::array<char, 8192> buffer{};
  while (::getmntent_r(file, &entry, buffer.data(), buffer.size()) != nullptr) {
    const std::string folder = std::filesystem::path(entry.mnt_dir) / "";
    if (real.starts_with(folder) && folder.size() > deepest.size()) deepest = folder;
  }
  ::endmntent(file);
  return deepest;
}

}  // namespace

std::string mount_point_of(const std::string& path) {
  return deepest_mount("/proc/self/mounts", path);
}

Status check_mounted(const std::string& path, const std::string& expected) {
  const std::string actual = mount_point_of(path);
  for (const std::string& wanted : {expected, deepest_mount("/etc/fstab", path)}) {
    if (wanted.size() <= actual.size()) continue;
    return {Code::kIo,
            fmt::format("{} belongs on {}, where nothing is mounted: mount it", path, wanted)};
  }
  return Status();
}

}  // namespace kvstore::backup
