// Crash-safe creation, replacement and removal of small files, and durable directories.
#pragma once

#include <cstdint>
#include <string>
#include <system_error>

#include <kvstore/sdk/file.hpp>

#include "base/status.hpp"

namespace kvstore {

// Returns an error such as "cannot read /path: <reason>", based on errno.
Status io_error(const std::string& doing, const std::string& path);
Status io_error(const std::string& doing, const std::string& path, std::error_code error);
// Returns the INCOMPATIBLE error for a file that a newer version wrote.
Status newer_format(const std::string& path, uint64_t found, uint64_t supported);

// Creates the directory and any missing parents. On return, the directory and all its entries are
// durable, including entries that a killed process left in the page cache.
Status make_durable_directory(const std::string& path);

// Replaces the file atomically and durably: temporary file, fsync, rename, fsync of the directory.
// IO names the file and what failed.
Status write_durable_file(const std::string& directory, const std::string& name,
                          const std::string& text);

// Returns the content of a small file.
Result<std::string> read_whole_file(const std::string& path);

// Durably removes the file if it exists.
Status remove_durable_file(const std::string& directory, const std::string& name);

// Deletes a folder with its content.  Succeeds if it does not exist.
Status remove_folder(const std::string& path);
// Renames a file or a folder, and makes the change durable in both directories.
Status rename_durably(const std::string& from, const std::string& to);
// Returns true if `path` still leads to the open file or folder.
bool is_same_file(const sdk::Fd& file, const std::string& path);

}  // namespace kvstore
