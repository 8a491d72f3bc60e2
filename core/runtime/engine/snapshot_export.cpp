#include "runtime/engine/snapshot_export.hpp"

#include "kv/auth/records.hpp"
#include "kv/read/reader.hpp"

namespace kvstore::node::runtime {
namespace {

// The holder of the session secret could log in to the running cluster as any user.
Status omit_session_secret(kv::View* view, wire::SnapshotFrames* frames) {
  Result<std::string> value = std::string();
  const Status found = view->get(kv::kTableSystem, kv::auth::kSettingsKey, [&](Bytes stored) {
    value = kv::auth::with_session_secret(stored, "");
  });
  if (!found.ok()) return found.code() == Code::kNotFound ? Status() : found;
  if (value) frames->replace_record(kv::auth::kSettingsKey, *value);
  return value.status();
}

}  // namespace

Result<std::string> begin_snapshot_file(kv::View* view, const Identity& node, bool is_encrypted,
                                        uint64_t wall_ms,
                                        std::optional<wire::SnapshotFrames>* frames) {
  const Result<kv::AppliedMark> mark = view->applied();
  if (!mark) return mark.status();
  const Result<kv::Revisions> revisions = kv::read_revisions(*view);
  if (!revisions) return revisions.status();
  Result<wire::SnapshotFileHeader> header = file_header(*mark, *revisions, node, wall_ms);
  if (!header) return header.status();
  header->is_node_encrypted = is_encrypted;
  std::string encoded = wire::encode_snapshot_file_header(*header);
  const Status omitted =
      omit_session_secret(view, &frames->emplace(view, wire::snapshot_file_chain(encoded)));
  if (!omitted.ok()) return omitted;
  return encoded;
}

Status export_snapshot_file(kv::View* view, const Identity& node, bool is_encrypted,
                            uint64_t wall_ms, const std::function<Status(Bytes)>& sink) {
  std::optional<wire::SnapshotFrames> frames;
  Result<std::string> piece = begin_snapshot_file(view, node, is_encrypted, wall_ms, &frames);
  if (!piece) return piece.status();
  KVS_ASSERT(frames.has_value());
  for (;; piece->clear()) {
    const Result<bool> has_more = frames->next(&*piece);
    Status status = has_more ? sink(*piece) : has_more.status();
    if (!status.ok() || !*has_more) return status;
  }
}

}  // namespace kvstore::node::runtime
