// Recognises folders whose content a rename would not move.
#pragma once

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <string>

namespace kvstore {

inline bool is_mount_point_or_link(const std::string& path) {
  // Linux compares the mounts before it looks for the file.  st_dev would miss a bind mount.
  const bool is_mounted =
      std::rename((path + "/.absent").c_str(), (path + ".absent").c_str()) != 0 && errno == EXDEV;
  std::error_code ignored;
  return is_mounted || std::filesystem::is_symlink(path, ignored);
}

}  // namespace kvstore
