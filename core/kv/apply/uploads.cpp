#include "kv/apply/uploads.hpp"

#include <algorithm>
#include <limits>

#include <fmt/format.h>

#include "kv/range.hpp"
#include "kv/records/record.hpp"

namespace kvstore::kv {
namespace {

// Senders leave no gaps, so earlier parts were swept or delayed by a leader change.
Status interrupted(std::string what) {
  return Status(Code::kCancelled, "the upload was interrupted, send the value again: " + what);
}

// Checks that `part` may follow the parts already in `upload`.
Status check_part(const UploadPart& part, const UploadRecord& upload) {
  if (part.upload_id == 0) return invalid("upload id 0");
  if (part.bytes.empty() || part.bytes.size() > kPartBytes)
    return invalid(fmt::format("part {} has {} bytes, but must have 1..{}", part.part,
                               part.bytes.size(), kPartBytes));
  if (part.part == std::numeric_limits<uint32_t>::max())
    return invalid(fmt::format("part number {} is too large", part.part));
  if (part.part > upload.parts)
    return interrupted(fmt::format("part {} of upload {:016x} arrived before part {}", part.part,
                                   part.upload_id, upload.parts));
  if (part.part == upload.parts && upload.bytes % kPartBytes != 0)
    return invalid(
        fmt::format("part {} of upload {:016x} follows the final part", part.part, part.upload_id));
  return Status();
}

}  // namespace

Status Uploads::load(View& view) {
  open_.clear();
  return scan_system(view, kUploadPrefix, [this](Bytes key, Bytes value) {
    const auto id = parse_upload_key(key);
    const auto record = decode_upload(value);
    if (id && record) open_[*id] = *record;
    return record ? id.status() : record.status();
  });
}

const UploadRecord* Uploads::find(uint64_t id) const {
  auto it = open_.find(id);
  return it == open_.end() ? nullptr : &it->second;
}

uint64_t Uploads::largest_bytes() const {
  uint64_t largest = 0;
  for (const auto& [id, upload] : open_) largest = std::max(largest, upload.bytes);
  return largest;
}

uint64_t Uploads::oldest_ms() const {
  uint64_t oldest = 0;
  for (const auto& [id, upload] : open_) {
    if (oldest == 0 || upload.last_time_ms < oldest) oldest = upload.last_time_ms;
  }
  return oldest;
}

bool Uploads::in_use(uint64_t id) const {
  auto it = in_use_.find(id);
  return it != in_use_.end() && it->second;
}

Status Uploads::add_part(UploadPart* part, uint64_t user, uint64_t now_ms,
                         std::vector<WriteOp>* ops) {
  const UploadRecord* known = find(part->upload_id);
  UploadRecord upload = known != nullptr ? *known : UploadRecord{.owner = user};
  if (Status s = check_part(*part, upload); !s.ok()) return s;
  if (part->part < upload.parts) return Status();
  if (known == nullptr) {
    if (in_use(part->upload_id))
      return Status(Code::kConflict,
                    fmt::format("the parts of upload {:016x} belong to a value", part->upload_id));
    if (open_.size() >= open_max_)
      return Status(Code::kBusy,
                    fmt::format("too many uploads: {} are already open", open_.size()));
  }
  upload.parts++;
  upload.bytes += part->bytes.size();
  upload.last_time_ms = now_ms;
  open_[part->upload_id] = upload;
  ops->push_back({WriteOp::Kind::kPut, kTableParts, part_key(part->upload_id, part->part),
                  std::move(part->bytes)});
  ops->push_back(
      {WriteOp::Kind::kPut, kTableSystem, upload_key(part->upload_id), encode_upload(upload)});
  return Status();
}

Status Uploads::check_complete(uint64_t id, uint64_t bytes) const {
  const UploadRecord* upload = find(id);
  if (upload != nullptr && upload->bytes == bytes) return Status();
  const uint64_t held = upload == nullptr ? 0 : upload->bytes;
  return interrupted(fmt::format("upload {:016x} holds {} of {} bytes", id, held, bytes));
}

void Uploads::remove(uint64_t id, std::vector<WriteOp>* ops) {
  if (find(id) == nullptr) return;
  consume(id, ops);
  remove_parts(id, ops);
  set_in_use(id, false);
}

void Uploads::consume(uint64_t id, std::vector<WriteOp>* ops) {
  open_.erase(id);
  set_in_use(id, true);
  ops->push_back({WriteOp::Kind::kDelete, kTableSystem, upload_key(id), {}});
}

void Uploads::sweep(uint64_t idle_before_ms, std::vector<WriteOp>* ops) {
  std::vector<uint64_t> idle;
  for (const auto& [id, upload] : open_) {
    if (upload.last_time_ms < idle_before_ms) idle.push_back(id);
  }
  for (uint64_t id : idle) remove(id, ops);
}

void remove_parts(uint64_t id, std::vector<WriteOp>* ops) {
  ops->push_back({WriteOp::Kind::kDeleteRange, kTableParts, parts_begin(id), parts_end(id)});
}

}  // namespace kvstore::kv
