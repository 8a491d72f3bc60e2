#include "runtime/disk/storage_directory.hpp"

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <optional>
#include <sstream>
#include <vector>

#include <kvstore/abi/log.h>
#include <kvstore/abi/state.h>

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/bytes.hpp"
#include "data_dir/layout.hpp"

namespace kvstore::node::runtime {
namespace {

static_assert(Bytes(layout::kEngineMark) == KVS_STORAGE_MARKER);

constexpr size_t kMarkerBytesMax = 4096;
constexpr uint32_t kMarkerFormat = 1;

struct StorageMarker {
  std::string engine;
  std::string interface_id;
  uint32_t format = 0;
  bool is_creating = false;  // no instance has been written to, so the files can be removed

  std::string text() const {
    return fmt::format("kvstore-storage {}\nengine {}\ninterface {}\nformat {}\n{}", kMarkerFormat,
                       engine, interface_id, format, is_creating ? "creating\n" : "");
  }
};

// Returns nullopt if the directory has no marker.
Result<std::optional<StorageMarker>> read_storage_marker(const std::string& dir) {
  const std::string path = dir + "/" KVS_STORAGE_MARKER;
  const sdk::Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (file.get() < 0 && errno == ENOENT) return std::optional<StorageMarker>();
  if (file.get() < 0) return io_error("cannot open", path);
  std::string text(kMarkerBytesMax, '\0');
  const ssize_t size = ::read(file.get(), text.data(), text.size());
  if (size < 0 && errno == EIO) return corrupt(io_error("cannot read", path).message());
  if (size < 0) return io_error("cannot read", path);
  text.resize(static_cast<size_t>(size));

  StorageMarker marker;
  std::istringstream lines(text);
  std::string word;
  uint32_t marker_format = 0;
  lines >> word >> marker_format;
  if (word == "kvstore-storage" && marker_format > kMarkerFormat)
    return newer_format(path, marker_format, kMarkerFormat);
  lines >> word >> std::ws;
  std::getline(lines, marker.engine);
  lines >> word >> marker.interface_id >> word >> marker.format;
  marker.is_creating = static_cast<bool>(lines >> word);
  // Comparing the whole text also validates the words that were skipped.
  const bool is_store = marker.interface_id == KVS_LOG_ID || marker.interface_id == KVS_STATE_ID;
  if (marker.text() != text || !is_store) return Status(Code::kCorrupt, path + " is damaged");
  return std::optional(std::move(marker));
}

// Before ABI 0.3, the plugins of this project wrote the marker, with a short name.
std::string plugin_id_of(const std::string& engine) {
  if (engine == "leveldb" || engine == "sqlite") return "kvstore.storage-" + engine;
  return engine == "file" ? "kvstore.log-file" : engine;
}

}  // namespace

Result<std::string> storage_plugin_of(const std::string& path) {
  const Result<std::optional<StorageMarker>> found = read_storage_marker(path);
  if (!found) return found.status();
  const std::optional<StorageMarker>& marker = *found;
  return marker && !marker->is_creating ? plugin_id_of(marker->engine) : std::string();
}

Result<StorageDirectory> StorageDirectory::claim(const std::string& path, StorageOwner owner,
                                                 bool may_create) {
  std::error_code error;
  StorageDirectory dir;
  dir.path_ = std::filesystem::absolute(path, error);
  if (!error) dir.path_ = std::filesystem::weakly_canonical(dir.path_, error);
  if (error) return Status(Code::kIo, fmt::format("cannot resolve {}: {}", path, error.message()));
  dir.owner_ = std::move(owner);
  dir.format_ = dir.owner_.format.current;
  const Status missing(Code::kNotFound,
                       fmt::format("no {} instance in {}", dir.owner_.interface_id, dir.path_));
  if (!may_create && ::access(dir.path_.c_str(), F_OK) != 0 && errno == ENOENT) return missing;
  // This also syncs names that a killed process left in the page cache.
  if (Status s = make_durable_directory(dir.path_); !s.ok()) return s;
  if (Status s = dir.lock(); !s.ok()) return s;

  const Result<std::optional<StorageMarker>> found = read_storage_marker(dir.path_);
  if (!found) return found.status();
  const std::optional<StorageMarker>& marker = *found;
  dir.is_new_ = !marker || marker->is_creating;
  if (dir.is_new_ && !may_create) return missing;
  const Status status = dir.is_new_
                            ? dir.begin_creation(marker.has_value())
                            : dir.adopt(marker->engine, marker->interface_id, marker->format);
  if (!status.ok()) return status;
  return dir;
}

Status StorageDirectory::replace_damaged_marker(const std::string& path,
                                                const StorageOwner& owner) {
  const Result<std::string> named = storage_plugin_of(path);
  if (::access(path.c_str(), F_OK) != 0 || (named && *named == owner.plugin_id)) return Status();
  if (!named && named.status().code() != Code::kCorrupt) return named.status();
  const StorageMarker marker{owner.plugin_id, owner.interface_id,
                             std::max<uint32_t>(owner.format.current, owner.next_format)};
  return write_durable_file(path, layout::kEngineMark, marker.text());
}

Status StorageDirectory::check_in_place() const {
  if (!is_same_file(lock_, path_)) return corrupt(path_ + " is no longer the same folder");
  if (!layout::lacks(path_, layout::kEngineMark)) return Status();
  return corrupt(layout::path(path_, layout::kEngineMark) + " is missing");
}

// The lock is on the directory itself, so the plugin's backend may use any file name for its own.
Status StorageDirectory::lock() {
  lock_ = sdk::Fd(::open(path_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (lock_.get() < 0) return io_error("cannot open", path_);
  if (::flock(lock_.get(), LOCK_EX | LOCK_NB) == 0) return Status();
  if (errno != EWOULDBLOCK) return io_error("cannot lock", path_);
  return {Code::kBusy, fmt::format("another instance is using {}", path_)};
}

Status StorageDirectory::adopt(const std::string& engine, const std::string& interface_id,
                               uint32_t format) {
  if (plugin_id_of(engine) != owner_.plugin_id || interface_id != owner_.interface_id) {
    return {Code::kIncompatible,
            fmt::format("{} holds the {} of {}, not the {} of {}", path_, interface_id,
                        plugin_id_of(engine), owner_.interface_id, owner_.plugin_id)};
  }
  const uint32_t newest = std::max(format_, owner_.next_format);
  if (format > newest) {
    return {Code::kIncompatible,
            fmt::format("{} has format {}, but this plugin supports only up to {}: upgrade the "
                        "plugin",
                        path_, format, newest)};
  }
  if (format < owner_.format.oldest) {
    return {Code::kIncompatible,
            fmt::format("{} has format {}, but this plugin needs at least {}: use the older "
                        "plugin, or rebuild the node",
                        path_, format, owner_.format.oldest)};
  }
  // The long name makes a version that wrote the short one refuse the directory.
  is_outdated_ = format < format_ || engine != owner_.plugin_id;
  format_ = std::max(format_, format);
  return Status();
}

// Files are removed only under a marker that says "creating".  Unrelated files are never adopted.
Status StorageDirectory::begin_creation(bool was_begun) {
  namespace fs = std::filesystem;
  std::error_code error;
  std::vector<fs::path> found;
  for (fs::directory_iterator it(path_, error), end; !error && it != end; it.increment(error)) {
    const fs::path name = it->path().filename();
    if (name != KVS_STORAGE_MARKER && name != KVS_STORAGE_MARKER ".tmp") found.push_back(*it);
  }
  if (!was_begun && !found.empty()) {
    return {Code::kIncompatible,
            fmt::format("cannot create a {} instance in {}: it contains the unrelated file {}",
                        owner_.interface_id, path_, found.front().filename().string())};
  }
  for (const fs::path& file : found) {
    if (!error) fs::remove_all(file, error);
  }
  if (error) return {Code::kIo, fmt::format("cannot empty {}: {}", path_, error.message())};
  return write_marker(format_);
}

Status StorageDirectory::finish_open() {
  if (!is_new_ && !is_outdated_) return Status();
  is_new_ = is_outdated_ = false;
  return write_marker(format_);
}

Status StorageDirectory::allow_next_format() {
  if (has_next_format()) return Status();
  if (Status s = write_marker(owner_.next_format); !s.ok()) return s;
  format_ = owner_.next_format;
  return Status();
}

Status StorageDirectory::write_marker(uint32_t format) const {
  const StorageMarker marker{owner_.plugin_id, owner_.interface_id, format, is_new_};
  return write_durable_file(path_, KVS_STORAGE_MARKER, marker.text());
}

}  // namespace kvstore::node::runtime
