// The state machine's records in table 1, and the keys of parts in table 2.
#pragma once

#include <cstdint>
#include <string>

#include "base/function_ref.hpp"
#include "kv/store.hpp"
#include "kv/types.hpp"

namespace kvstore::kv {

// Key "machine": written whenever one of its values changed.
struct MachineRecord {
  uint64_t revision = 0;
  uint64_t newest_time_ms = 0;       // the highest leader timestamp in the log
  uint64_t compacted_revision = 0;   // the oldest readable revision
  uint64_t oldest_change = 1;        // no change of an older revision is stored
  uint64_t history_bytes = 0;        // the sum of change_cost() over the stored changes
  bool compacted_watchable = false;  // the changes of compacted_revision are kept

  // The oldest revision at which a watch can start.  Earlier changes are discarded.
  uint64_t oldest_watchable() const { return compacted_revision + (compacted_watchable ? 0 : 1); }
  // Discards the states before `upto` and, unless `watchable`, the changes of `upto` as well.
  // Never brings back anything that is already discarded.
  void compact(uint64_t upto, bool watchable);
  bool operator==(const MachineRecord&) const = default;
};
inline constexpr Bytes kMachineKey = "machine";

// Key "upload/" + be64(id): parts that no value refers to yet.
struct UploadRecord {
  uint64_t bytes = 0;
  uint32_t parts = 0;
  uint64_t last_time_ms = 0;  // of the newest part
  uint64_t owner = 0;         // the number of the user who sent the first part; 0: none
  bool operator==(const UploadRecord&) const = default;
};
inline constexpr Bytes kUploadPrefix = "upload/";

// Key request_key(number): the result of an executed request.  Records are numbered from 1, in
// arrival order.
struct RequestRecord {
  uint64_t time_ms = 0;
  Fingerprint fingerprint;
  Bytes principal, id;  // borrowed, as is the result
  Bytes result;         // from encode_result(), possibly shortened
};
inline constexpr Bytes kRequestPrefix = "request/";

// Key "requests": the highest revision among the dropped results.
inline constexpr Bytes kDroppedRequestsKey = "requests";
// Key "requests/" + be64(user): the same for the results dropped to keep a user within a share.
inline constexpr Bytes kUserDroppedPrefix = "requests/";

// Key "feature": the feature level of the cluster.  Data without it has the lowest one.
inline constexpr Bytes kFeatureKey = "feature";

// Visits the records of table 1 whose keys begin with `prefix`, until the first error.
Status scan_system(View& view, Bytes prefix, FunctionRef<Status(Bytes key, Bytes value)> visit);

// Returns the decoded record of table 1 with this key, or T() if there is none.
template <typename T>
Result<T> read_system(View& view, Bytes key, Result<T> (*decode)(Bytes)) {
  Result<T> record = T();
  const Status read = view.get(kTableSystem, key, [&](Bytes bytes) { record = decode(bytes); });
  return read.ok() || read.code() == Code::kNotFound ? record : read;
}

std::string upload_key(uint64_t upload_id);
// CORRUPT if `key` is not a valid upload key.
Result<uint64_t> parse_upload_key(Bytes key);

std::string part_key(uint64_t upload_id, uint32_t part);
// The bounds of an upload's parts in table 2; the upper one is empty for the largest id.
std::string parts_begin(uint64_t upload_id);
std::string parts_end(uint64_t upload_id);

std::string request_key(uint64_t number);
// CORRUPT if `key` is not a valid request key.
Result<uint64_t> parse_request_key(Bytes key);

std::string encode_machine(const MachineRecord& record);
Result<MachineRecord> decode_machine(Bytes bytes);
std::string encode_upload(const UploadRecord& record);
Result<UploadRecord> decode_upload(Bytes bytes);
std::string encode_dropped_requests(uint64_t revision);
Result<uint64_t> decode_dropped_requests(Bytes bytes);
std::string encode_request(const RequestRecord& record);
Result<RequestRecord> decode_request(Bytes bytes);
std::string encode_feature(uint32_t level);
Result<uint32_t> decode_feature(Bytes bytes);

}  // namespace kvstore::kv
