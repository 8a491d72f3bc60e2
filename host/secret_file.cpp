#include "host/secret_file.hpp"

#include <cerrno>
#include <cstdlib>
#include <cstring>

#include <fcntl.h>
#include <fmt/core.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

namespace kvstore::host {
namespace {

Status unreadable(const std::string& path) {
  return {errno == ENOENT ? Code::kNotFound : Code::kIo,
          fmt::format("{} cannot be read: {}", path, std::strerror(errno))};
}

bool is_on_read_only_mount(int fd) {
  struct statvfs mount {};
  return ::fstatvfs(fd, &mount) == 0 && (mount.f_flag & ST_RDONLY) != 0;
}

Result<Secret> read_if_private(int fd, const std::string& path, bool is_lenient,
                               std::vector<std::string>* warnings) {
  struct stat status {};
  if (::fstat(fd, &status) != 0) return unreadable(path);
  if (!S_ISDIR(status.st_mode) && (status.st_mode & (S_IROTH | S_IWOTH)) != 0) {
    const bool is_fixed = warnings != nullptr && is_on_read_only_mount(fd);
    std::string problem = fmt::format(
        "{} is accessible to other users (mode {:04o}): {}", path, status.st_mode & 0777,
        is_fixed ? "mount it with mode 0600 or 0640" : "run chmod 600 " + path);
    if (!is_fixed && !is_lenient) return invalid(problem);
    warnings->push_back(std::move(problem));
  }
  return Secret::read(fd, path);
}

}  // namespace

Result<Secret> Secret::read(int fd, const std::string& name) {
  Secret buffer("");
  buffer.bytes_.resize(kSecretBytesMax + 1);
  for (size_t size = 0; size <= kSecretBytesMax;) {
    const ssize_t n = ::read(fd, buffer.bytes_.data() + size, buffer.bytes_.size() - size);
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) return unreadable(name);
    if (n == 0) return Secret(buffer.view().substr(0, size));
    size += static_cast<size_t>(n);
  }
  return invalid(fmt::format("{} has more than {} bytes, which is too large for a secret", name,
                             kSecretBytesMax));
}

Secret::~Secret() {
  if (!bytes_.empty()) ::explicit_bzero(bytes_.data(), bytes_.size());
}

Result<std::string> resolve_file_name(const std::string& name) {
  constexpr std::string_view kPrefix = "credential:";
  if (!name.starts_with(kPrefix)) return name;
  const std::string credential = name.substr(kPrefix.size());
  if (credential.empty() || credential.find('/') != std::string::npos) {
    return invalid(fmt::format("invalid credential '{}': use a name without a slash", name));
  }
  const char* directory = std::getenv("CREDENTIALS_DIRECTORY");
  if (directory == nullptr || *directory == '\0') {
    return invalid(
        fmt::format("{} needs $CREDENTIALS_DIRECTORY, which is not set: add "
                    "LoadCredential={}:PATH to the systemd unit",
                    name, credential));
  }
  return std::string(directory) + '/' + credential;
}

Result<Secret> read_secret_file(const std::string& name) {
  return read_key_file(name, /*is_lenient=*/false, nullptr);
}

Result<Secret> read_key_file(const std::string& name, bool is_lenient,
                             std::vector<std::string>* warnings) {
  const Result<std::string> path = resolve_file_name(name);
  if (!path) return path.status();
  const int fd = ::open(path->c_str(), O_RDONLY | O_CLOEXEC | O_NOCTTY);
  if (fd < 0) return unreadable(*path);
  Result<Secret> secret = read_if_private(fd, *path, is_lenient, warnings);
  ::close(fd);
  return secret;
}

}  // namespace kvstore::host
