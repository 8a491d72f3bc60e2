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
  std::string keyspace = {};         // from `backup export`; empty: unknown
};

// Delivers the entries of `in` in order, holding only one in memory.  The format is detected from
// the first bytes:
//   {"key": "a", "value": "YQ==", ...}                    list --all --format json, one per line
//   [{"key": "a", "flags": 0, "value": "YQ=="}, ...]      consul kv export
//   {"header": {...}, "kvs": [{"key": "YQ==", ...}, ...]} etcdctl get --prefix "" -w json
// It also reads an array of the first kind of entry, and the responses of Consul's and etcd's HTTP
// APIs.  An unknown or repeated field in an entry is an error, so that no data is dropped
// silently.
class ImportReader {
 public:
  // Return false to stop reading.
  using Sink = std::function<bool(ImportEntry& entry)>;

  struct Rules {
    bool allow_partial = false;    // accept an export whose end is missing
    bool allow_keys_only = false;  // accept an etcd dump in which no key has a value
    // Fits the largest value that a server can accept, in base64.
    uint64_t entry_bytes_max = uint64_t{3} << 29;
    bool is_key_list = false;     // no entry may have a value
    bool needs_sessions = false;  // refuse consul kv export, which omits them
  };

  explicit ImportReader(std::istream& in) : in_(in) {}
  ImportReader(std::istream& in, const Rules& rules) : in_(in), rules_(rules) {}

  // Reads until the input ends or the sink returns false.  An error gives the entry's number and
  // byte offset.
  std::optional<std::string> read(const Sink& sink);

  uint64_t bytes() const { return bytes_; }      // read so far
  uint64_t entries() const { return entries_; }  // delivered so far
  // The highest revision of etcd that was seen so far, or 0.
  uint64_t etcd_revision() const { return etcd_revision_; }
  // The number of keys according to the end marks, or 0 if there were none.
  uint64_t exported() const { return exported_; }

 private:
  class Buffer;
  class Parser;

  std::istream& in_;
  const Rules rules_;
  uint64_t bytes_ = 0, entries_ = 0, etcd_revision_ = 0, exported_ = 0;
  int64_t open_exports_ = 0;  // start marks minus end marks; sort may have swapped them
  // Of an etcd dump that was made with a limit.  The next page may supply the missing keys.
  uint64_t dump_keys_ = 0, missing_keys_ = 0;
};

}  // namespace kvstore::cli
