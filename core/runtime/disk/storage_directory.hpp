// The directory of one log or state: its lock, and the marker that names the plugin and the format
// of the files.  storage.h has the promises that this makes to plugins.
#pragma once

#include <string>

#include <kvstore/abi/storage.h>

#include "base/status.hpp"
#include "data_dir/durable_file.hpp"

namespace kvstore::node::runtime {

// The user of a directory.
struct StorageOwner {
  std::string plugin_id;
  std::string interface_id;
  kvs_storage_format format{};
  uint32_t next_format = 0;  // see kvs_state_api
};

// Returns the id of the plugin whose instance is in the directory, or "" if there is none.
Result<std::string> storage_plugin_of(const std::string& path);

// Lifecycle: call claim(), and open the plugin's instance with KVS_STORAGE_CREATE if is_new(). Then
// call finish_open(), before the first write.  Close the instance before destroying this
// object.
class StorageDirectory {
 public:
  // Locks the directory and checks its marker.  With `may_create`, it also prepares a directory
  // that has no instance, and removes the remains of an interrupted creation. It changes no file of
  // an existing instance. Errors:
  // - kNotFound if there is no instance and `may_create` is false.
  // - kBusy if the directory is in use.
  // - kIncompatible for another owner, a format that it does not support, or unrelated files.
  // - kCorrupt if the marker is damaged.
  static Result<StorageDirectory> claim(const std::string& path, StorageOwner owner,
                                        bool may_create);
  // For a salvage: gives the directory a marker of this owner, if its own is missing or damaged.
  static Status replace_damaged_marker(const std::string& path, const StorageOwner& owner);
  StorageDirectory() = default;

  // The absolute path, without symbolic links, "." or "..".
  const std::string& path() const { return path_; }
  bool is_new() const { return is_new_; }
  // CORRUPT if the directory or its marker was deleted, moved or unmounted.  [any-thread]
  Status check_in_place() const;
  // Records that the instance exists, and that it has at least the plugin's current format.
  Status finish_open();
  // True if the marker allows the plugin's next format.
  bool has_next_format() const { return format_ >= owner_.next_format; }
  // Raises the marker to that format.  Call it after finish_open().
  Status allow_next_format();

 private:
  Status lock();
  Status adopt(const std::string& engine, const std::string& interface_id, uint32_t format);
  Status begin_creation(bool was_begun);
  Status write_marker(uint32_t format) const;

  std::string path_;
  StorageOwner owner_;
  uint32_t format_ = 0;  // of the marker after finish_open()
  bool is_new_ = false;
  bool is_outdated_ = false;
  sdk::Fd lock_;
};

}  // namespace kvstore::node::runtime
