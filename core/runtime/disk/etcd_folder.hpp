// Keeps etcd and kvstore from starting empty beside each other's data.
#pragma once

#include <string>

#include "base/status.hpp"

namespace kvstore::node::runtime {

// INCOMPATIBLE if the directory has etcd's data.  With `allows_both`, only if it has none of
// kvstore.
Status check_not_of_etcd(const std::string& data_dir, bool allows_both);

// Renames etcd's folder, if there is one.  BUSY while etcd is using it.
Status set_etcd_folder_aside(const std::string& data_dir);

// Writes layout::kEtcdFolder unless etcd's folder is there.  A failure is only logged, because a
// node must start on a full disk.
void keep_etcd_out(const std::string& data_dir);

}  // namespace kvstore::node::runtime
