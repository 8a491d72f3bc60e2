// The files of the keyspaces in a data directory: the HostingRecord in `keyspaces`, and the folder
// replicas/NAME.ID of each replica.  The record is outside that folder, so that it reveals the loss
// of all replicas too.
#pragma once

#include <map>
#include <string>

#include "controller/replicas/hosting.hpp"
#include "seal/keyring.hpp"

namespace kvstore::node::runtime {

struct ReplicaFiles {
  HostingRecord record;
  bool has_journal = false;                     // the replicas need the folder `journal`
  std::map<raft::NodeId, std::string> folders;  // paths, by replica
};

// Changes no file.  Returns an empty result if the node has never hosted a keyspace.  CORRUPT if
// the record is damaged, missing, or that of another node.  `keys` is null without encryption.
Result<ReplicaFiles> read_replica_files(const std::string& data_dir, raft::NodeId node,
                                        const seal::Keyring* keys, bool has_hosted);
Status write_hosting_record(const std::string& data_dir, raft::NodeId node,
                            const seal::Keyring* keys, const HostingRecord& record,
                            bool has_journal);

// Gives the file `keyspaces` to the new id of its node, if it exists and belongs to the former one.
Status transfer_hosting_record(const std::string& data_dir, raft::NodeId former, raft::NodeId node);

}  // namespace kvstore::node::runtime
