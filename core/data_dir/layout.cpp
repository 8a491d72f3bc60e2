#include "data_dir/layout.hpp"

#include <cerrno>
#include <charconv>

#include <kvstore/sdk/text/keyspace_name.hpp>

#include <fmt/format.h>
#include <unistd.h>

#include "data_dir/durable_file.hpp"

namespace kvstore::layout {
namespace {

std::optional<ReplicaFolder> parse_replica_folder(const std::filesystem::path& folder) {
  const std::string name = folder.filename();
  const size_t dot = name.find('.');
  if (dot == std::string::npos) return std::nullopt;
  ReplicaFolder found{name.substr(0, dot), 0, folder};
  const std::string_view digits = std::string_view(name).substr(dot + 1);
  std::from_chars(digits.begin(), digits.end(), found.id);
  if (!sdk::is_keyspace_name(found.keyspace) || found.id == 0 || digits != std::to_string(found.id))
    return std::nullopt;
  return found;
}

}  // namespace

Kind kind_of(std::string_view name) {
  if (name == kLock || name == "lost+found" || name.starts_with(kOldDataPrefix))
    return Kind::kInert;
  if (name.ends_with(".tmp")) name.remove_suffix(4);
  const bool restores = name == kRestoreSnapshot || name == kRestorePlan || name == kRestoreChanges;
  return restores ? Kind::kRestore : Kind::kOther;
}

bool has(const std::string& folder, std::string_view name) {
  return ::access(path(folder, name).c_str(), F_OK) == 0;
}

bool lacks(const std::string& folder, std::string_view name) {
  return ::access(path(folder, name).c_str(), F_OK) != 0 && errno == ENOENT;
}

std::string restore_folder(const std::string& data_dir, std::string_view keyspace) {
  return path(path(data_dir, kRestores), keyspace);
}

std::string next_old_data_folder(const std::string& data_dir) {
  for (int number = 1;; ++number) {
    const std::string name = kOldDataPrefix + std::to_string(number);
    if (!has(data_dir, name)) return std::filesystem::path(data_dir) / name;
  }
}

std::string replica_folder(const std::string& data_dir, std::string_view keyspace, uint64_t id) {
  return fmt::format("{}/{}/{}.{}", data_dir, kReplicas, keyspace, id);
}

Result<std::vector<ReplicaFolder>> list_replicas(const std::string& data_dir) {
  const std::string parent = path(data_dir, kReplicas);
  std::vector<ReplicaFolder> folders;
  std::error_code error;
  for (std::filesystem::directory_iterator it(parent, error), end; !error && it != end;
       it.increment(error)) {
    if (auto folder = parse_replica_folder(it->path())) folders.push_back(std::move(*folder));
  }
  if (!error || error == std::errc::no_such_file_or_directory) return folders;
  return io_error("cannot list", parent, error);
}

}  // namespace kvstore::layout
