// The uploads that no value refers to yet, and the commands that change them.
#pragma once

#include <cstdint>
#include <map>
#include <unordered_map>
#include <vector>

#include "kv/records/system_records.hpp"
#include "kv/store.hpp"
#include "kv/types.hpp"

namespace kvstore::kv {

// Mirrors the "upload/" records of the store.  Every function that changes the table appends its
// store writes to `ops`.
class Uploads {
 public:
  explicit Uploads(uint64_t open_max = kOpenUploadsMax) : open_max_(open_max) {}

  // Reloads the table from the view.
  Status load(View& view);

  const UploadRecord* find(uint64_t id) const;
  uint64_t count() const { return open_.size(); }
  // The oldest last_time_ms; 0 without uploads.
  uint64_t oldest_ms() const;
  uint64_t largest_bytes() const;

  // An id whose parts belong to a value must not be reopened by a late duplicate of its first part,
  // or a sweep would delete the value.  Ids that a batch may open are therefore looked up in table
  // 2 at its start.  set_in_use() records the results, and later changes within the batch.
  void begin_batch() { in_use_.clear(); }
  bool needs_lookup(const UploadPart& part) const {
    return part.part == 0 && find(part.upload_id) == nullptr;
  }
  void set_in_use(uint64_t id, bool in_use) { in_use_[id] = in_use; }

  // Adds a part, moving its bytes.  Fails without effect with INVALID (wrong size), CANCELLED
  // (gap), CONFLICT (the id belongs to a value) or BUSY (too many open uploads).
  Status add_part(UploadPart* part, uint64_t user, uint64_t now_ms, std::vector<WriteOp>* ops);
  // CANCELLED unless the upload holds exactly this many bytes.
  Status check_complete(uint64_t id, uint64_t bytes) const;
  // Removes an upload and its parts; nothing happens when there is none.
  void remove(uint64_t id, std::vector<WriteOp>* ops);
  // Closes an upload whose parts now belong to a value.
  void consume(uint64_t id, std::vector<WriteOp>* ops);
  // Removes every upload whose newest part is older than idle_before_ms.
  void sweep(uint64_t idle_before_ms, std::vector<WriteOp>* ops);

 private:
  bool in_use(uint64_t id) const;

  const uint64_t open_max_;
  std::map<uint64_t, UploadRecord> open_;
  std::unordered_map<uint64_t, bool> in_use_;
};

// Appends the removal of all parts of `id`.
void remove_parts(uint64_t id, std::vector<WriteOp>* ops);

}  // namespace kvstore::kv
