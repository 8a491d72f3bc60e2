// Reads the export formats of kvstore-client, Consul and etcd.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <istream>
#include <optional>
#include <string>

namespace kvstore::cli {

struct ImportEntry {
  uint64_t number = 0;  // position in the input, starting at 1
  std::string key, value;
  std::chrono::milliseconds ttl{0};  // 0: none
  uint64_t lease = 0;                // lease in the source cluster; 0: none
  uint64_t flags = 0;                // Consul only
};

// Delivers the entries of `in` in order, holding only one in memory.  The format is detected from
// the first bytes:
//   {"key": "a", "value": "YQ==", ...}                    list --all --format json, one per line
//   [{"key": "a", "flags": 0, "value": "YQ=="}, ...]      consul kv export
//   {"header": {...}, "kvs": [{"key": "YQ==", ...}, ...]} etcdctl get --prefix "" -w json
// An unknown field in an entry is an error, so that no data is dropped silently.
class ImportReader {
 public:
  // Return false to stop reading.
  using Sink = std::function<bool(ImportEntry& entry)>;

  explicit ImportReader(std::istream& in) : in_(in) {}

  // Reads until the input ends or the sink returns false.  An error gives the entry's number and
  // byte offset.
  std::optional<std::string> read(const Sink& sink);

  uint64_t bytes() const { return bytes_; }      // read so far
  uint64_t entries() const { return entries_; }  // delivered so far

 private:
  class Buffer;
  class Parser;

  std::istream& in_;
  uint64_t bytes_ = 0, entries_ = 0;
};

}  // namespace kvstore::cli
