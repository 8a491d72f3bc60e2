// Builds the headers of snapshot streams, which the leader sends, and of snapshot files, which any
// node can produce.
#pragma once

#include "base/status.hpp"
#include "kv/read/reader.hpp"
#include "kv/store.hpp"
#include "node/identity.hpp"
#include "raft/types.hpp"
#include "wire/handshake.hpp"
#include "wire/snapshot_file.hpp"
#include "wire/snapshot_stream.hpp"

namespace kvstore::node {

// Returns the stream header for the state at `mark`. `term` is the term in which the leader was
// asked to send it.
// * kCorrupt: the configuration in the mark cannot be decoded.
// * kNotLeader: the state contains entries of a later term. Sending takes time, so leadership may
//   have ended since the request.
Result<wire::SnapshotHeader> outgoing_header(const kv::AppliedMark& mark, uint32_t feature_level,
                                             raft::Term term, raft::NodeId self,
                                             const wire::ClusterId& cluster);

// Returns the header for a snapshot file that `self` takes at `created_ms` (Unix time).
// * kUnreachable: nothing has been applied yet.
// * kCorrupt: the configuration in the mark cannot be decoded.
Result<wire::SnapshotFileHeader> file_header(const kv::AppliedMark& mark,
                                             const kv::Revisions& revisions, const Identity& self,
                                             uint64_t created_ms);

// Returns what `peer` gets of the state with this header: everything, or for a host-only node the
// access rules, the feature level and the catalog.  CLOSED for a removed node, which may have been
// either.
Result<std::vector<kv::ScanOptions>> snapshot_ranges(const wire::SnapshotHeader& header,
                                                     raft::NodeId peer);

}  // namespace kvstore::node
