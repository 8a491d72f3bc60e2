// The small files that nothing could rebuild: node.json, the keyring and the list of keyspaces.
// Each has a checksum, and an equal spare beside it, so that damage in one costs nothing.
#pragma once

#include <string>

#include "base/status.hpp"

namespace kvstore {

// Returns the content of the file, or that of its spare if only the spare is intact.  NOT_FOUND if
// the file is missing, and no spare can replace it.
Result<std::string> read_node_file(const std::string& data_dir, const char* name);
// Like write_durable_file().  A crash never leaves a spare that is older than the file.
Status write_node_file(const std::string& data_dir, const char* name, const std::string& text);

// Writes each of the files and spares again that is damaged or missing.
Status mend_node_files(const std::string& data_dir);
// A salvage needs the copies to read the replicas of the node elsewhere.
Status copy_node_files(const std::string& data_dir, const std::string& to);

}  // namespace kvstore
