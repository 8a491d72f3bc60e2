// Describes a snapshot in the output of a command.
#pragma once

#include "base/utc.hpp"
#include "display.hpp"
#include "json_out.hpp"
#include "wire/handshake.hpp"
#include "wire/snapshot_file.hpp"

namespace kvstore::cli {

inline std::string time_text(uint64_t ms) {
  return format_utc(static_cast<int64_t>(ms / 1000)).value_or(std::to_string(ms) + " ms");
}

inline Json document_of(const wire::SnapshotFileReader& reader) {
  const wire::SnapshotFileHeader& header = *reader.header();
  Json members = Json::array();
  for (const auto& member : header.members) {
    members.push_back({{"node_id", member.name},
                       {"address", member.address},
                       {"role", member.voter ? "voter" : "learner"}});
  }
  return {{"cluster_id", wire::cluster_id_text(header.cluster)},
          {"node_id", header.node_name},
          {"created", time_text(header.created_ms)},
          {"created_ms", header.created_ms},
          {"revision", header.revision},
          {"compacted_revision", header.compacted_revision},
          {"index", header.last.index.value},
          {"term", header.last.term.value},
          {"keys", reader.keys()},
          {"pairs", reader.pairs()},
          {"bytes", reader.bytes()},
          {"members", std::move(members)}};
}

inline std::string summary_of(const wire::SnapshotFileReader& reader, bool has_singular = true) {
  return "revision " + std::to_string(reader.header()->revision) + ", " +
         count_text(reader.keys(), "key", has_singular) + ", " + format_bytes(reader.bytes());
}

}  // namespace kvstore::cli
