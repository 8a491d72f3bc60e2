// The storage interface of the state machine.  Implemented over a state plugin by the runtime and
// over a map in tests.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>

#include "base/bytes.hpp"
#include "base/status.hpp"

namespace kvstore::kv {

class VersionHints;

struct WriteOp {
  // kAppendStored follows a kPut, and extends its value with the value that `key` had before it.
  // Only for a store that shares_values().
  enum class Kind : uint8_t { kPut = 1, kDelete = 2, kDeleteRange = 3, kAppendStored = 4 };
  Kind kind = Kind::kPut;
  uint32_t table = 0;
  std::string key;    // range start for kDeleteRange
  std::string value;  // exclusive range end for kDeleteRange; empty: to the end of the table
};

// The state machine's applied position, stored atomically with the data.
struct AppliedMark {
  uint64_t term = 0;
  uint64_t index = 0;
  std::string meta;  // the encoded configuration; empty keeps the stored one
};

struct ScanOptions {
  uint32_t table = 0;
  std::string lower;  // inclusive; empty: unbounded
  std::string upper;  // exclusive; empty: unbounded
  bool reverse = false;
  bool keys_only = false;
  uint64_t expected_pairs = 0;  // a hint that limits the read-ahead of scan(); 0: unknown
};
// Return false to stop.  The arguments are valid only during the call.
using ScanSink = std::function<bool(Bytes key, Bytes value)>;
using GetSink = std::function<void(Bytes value)>;
using GetManySink = std::function<void(size_t i, bool found, Bytes value)>;

// The first bytes of a stored value.  A store may deliver any number of them.
struct Head {
  Bytes bytes;
  uint64_t missing = 0;  // the number of bytes after these
};
using HeadScanSink = std::function<bool(Bytes key, const Head& head)>;
using GetHeadsSink = std::function<void(size_t i, bool found, const Head& head)>;

using PairSink = std::function<Status(uint32_t table, Bytes key, Bytes value)>;
// Passes each pair once, and stops at the first error.
using PairSource = std::function<Status(const PairSink& sink)>;

// An iterator over the pairs of one table.  Must not outlive its view.
class Cursor {
 public:
  virtual ~Cursor() = default;
  // Moves to the next pair, or the first; false at the end.
  virtual Result<bool> next() = 0;
  // The current pair, valid until the next call to next() or seek().
  virtual Bytes key() const = 0;
  virtual Bytes value() const = 0;
  // next() then moves to the first pair at or after `key` (in reverse: at or before it) within the
  // bounds.
  virtual Status seek(Bytes key) = 0;
};

// A point-in-time view.  One thread at a time.
class View {
 public:
  virtual ~View() = default;
  virtual Result<AppliedMark> applied() = 0;
  // NOT_FOUND without calling the sink when the key is absent.
  virtual Status get(uint32_t table, Bytes key, const GetSink& sink) = 0;
  virtual Status scan(const ScanOptions& options, const ScanSink& sink) = 0;
  // Like scan(), but avoids reading large values.
  virtual Status scan_heads(const ScanOptions& options, const HeadScanSink& sink) {
    return scan(options, [&sink](Bytes key, Bytes value) { return sink(key, {value}); });
  }
  // Use a cursor to seek or to interleave iterations.  Otherwise scan() is cheaper.
  virtual Result<std::unique_ptr<Cursor>> cursor(const ScanOptions& options) = 0;
  // Those of its store.
  virtual const VersionHints* hints() const { return nullptr; }
};

// The current state, with a single writer.  [apply-thread], except open_view(): [any-thread].
class Store {
 public:
  virtual ~Store() = default;
  virtual Status get_many(uint32_t table, std::span<const Bytes> keys, const GetManySink& sink) = 0;
  // True if the store keeps large values apart from their keys, so that keys can share them.
  virtual bool shares_values() const { return false; }
  // Like get_many(), but a store that shares_values() avoids reading large values.
  virtual Status get_heads(uint32_t table, std::span<const Bytes> keys, const GetHeadsSink& sink) {
    return get_many(table, keys,
                    [&sink](size_t i, bool found, Bytes value) { sink(i, found, {value}); });
  }
  // Atomic; visible to every view opened after it returned.
  virtual Status write(std::span<const WriteOp> ops, const AppliedMark& applied) = 0;
  // Atomically and durably replaces all tables and the mark.  An error of `pairs` changes nothing.
  virtual Status replace_all(const PairSource& pairs, const AppliedMark& applied) = 0;
  virtual Result<std::unique_ptr<View>> open_view() = 0;
  // Null if the store has none.
  virtual VersionHints* hints() { return nullptr; }
};

}  // namespace kvstore::kv
