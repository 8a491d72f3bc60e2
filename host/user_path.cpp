#include "host/user_path.hpp"

#include <cstdlib>
#include <filesystem>
#include <optional>

namespace kvstore::host {
namespace {

std::optional<std::string> below_home(const std::string& path) {
  const char* const home = std::getenv("HOME");
  if ((path != "~" && !path.starts_with("~/")) || home == nullptr || *home != '/')
    return std::nullopt;
  return home + path.substr(1);
}

}  // namespace

bool path_exists(const std::string& path) {
  std::error_code error;
  return std::filesystem::exists(path, error) ||
         std::filesystem::exists(below_home(path).value_or(""), error);
}

Result<std::string> resolve_path(std::string path, std::vector<std::string>* warnings) {
  if (path.ends_with('\r') && path_exists(path)) {
    warnings->push_back('"' + path.substr(0, path.size() - 1) +
                        "\\r\" exists with a carriage return at its end and is used as written; "
                        "rename it");
  } else if (path.ends_with('\r')) {
    path.pop_back();
  }
  if (!path.starts_with('~') && !path.starts_with('$')) return path;
  if (std::error_code error; std::filesystem::exists(path, error)) {
    warnings->push_back('"' + path +
                        "\" exists in the working directory and is used as written; give its "
                        "absolute path");
    return path;
  }
  if (const auto expanded = below_home(path)) return *expanded;
  return invalid("cannot expand \"" + path +
                 "\": only a leading ~/ is expanded, if HOME is set; give an absolute path");
}

}  // namespace kvstore::host
