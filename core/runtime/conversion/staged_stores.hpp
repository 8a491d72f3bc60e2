// The stores that a conversion has written, and their move into place.  See README.md.
#pragma once

#include <string>

#include "data_dir/identity_file.hpp"
#include "seal/keyring.hpp"

namespace kvstore::node::runtime {

// Returns the folder for the new `log` and `state` of a replica.
std::string staging_folder(const std::string& replica_folder);
// Records that the stores in that folder are complete.
Status mark_verified(const std::string& replica_folder, raft::NodeId node);

// INVALID unless a staged store could take the place of this folder.
Status check_replaceable(const std::string& store);

// Moves verified stores into place if node.json names their plugins, and deletes all other copies.
// Needs no plugin, can be interrupted at any point, and changes no file if nothing is staged.
Status settle_staged_stores(const std::string& data_dir, const IdentityFile& node,
                            const seal::Keyring* keys);

}  // namespace kvstore::node::runtime
