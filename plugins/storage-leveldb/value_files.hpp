// Append-only files for large values, so that LevelDB's compactions need not rewrite them.
//
// A value file is a sequence of bodies without any framing, each plain or compressed with Snappy.
// LevelDB has a Reference to each body, and the list of files.  state_format.hpp has both formats.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include <kvstore/sdk/file.hpp>

#include <leveldb/iterator.h>
#include <sys/uio.h>

#include "options.hpp"

namespace kvstore::storage_leveldb {

// A value that consists of `head`, followed by a body in a value file.
struct Reference {
  uint64_t file = 0;
  uint32_t offset = 0;
  uint32_t stored_bytes = 0;  // less than body_bytes if the body is compressed
  uint32_t body_bytes = 0;
  uint32_t checksum = 0;  // of the stored bytes
  std::string_view head;

  uint64_t value_bytes() const { return head.size() + body_bytes; }
};

struct BodyRead {
  Reference reference;  // without a head
  char* out = nullptr;
};

// Concurrency: one thread may append while another one syncs, and any number read.
// Errors: throws sdk::Error.
class ValueFile {
 public:
  // Creates an empty file.  Writes wait for disk space while `*waits` is true.
  ValueFile(std::string path, const std::atomic<bool>* waits);
  // Opens a file.  Throws CORRUPT if it is missing or shorter than `synced_bytes`.
  ValueFile(std::string path, const std::atomic<bool>* waits, uint64_t synced_bytes);

  const std::string& path() const { return path_; }
  uint64_t bytes() const { return bytes_; }
  const sdk::Fd& fd() const { return fd_; }

  // Consumes `parts`.
  void append(std::vector<iovec>* parts);
  // Discards what a crash left after the synced bytes.
  void drop_tail();
  // Returns the durable size.  If the file is new, sets *is_new: its directory needs a sync too.
  uint64_t sync(bool* is_new);
  // These throw CORRUPT if the bytes are missing or damaged.
  void read(uint64_t offset, std::span<char> out) const;
  void verify(const Reference& reference, const char* stored) const;

 private:
  sdk::Error damage_at(uint64_t offset, const std::string& why) const;
  void begin_writeback();

  const std::string path_;
  const std::atomic<bool>* const waits_;
  sdk::Fd fd_;
  std::atomic<uint64_t> bytes_{0};
  uint64_t writeback_end_ = 0;  // the appender's
  uint64_t synced_bytes_ = 0;   // the syncer's
  bool is_new_ = false;         // the syncer's
};

// The value files at one moment.  A list keeps its files readable after they are removed.
// Concurrency: thread-safe, except that only one thread may call sync() on a database's lists.
struct ValueList {
  // Returns nullopt if `stored` is the value itself.  The head points into `stored`.
  std::optional<Reference> parse(std::string_view stored) const;
  // Returns what LevelDB stores for the value `prefix` + `reference`.  It points into *out.
  std::string_view encode(std::string_view prefix, const Reference& reference,
                          std::string* out) const;
  // Copies the whole value to `out`.  Throws CORRUPT if it is damaged.
  void read(const Reference& reference, char* out) const;
  // The same for the body as it is stored.
  void read_stored(const Reference& reference, char* out) const;
  // Like read() for each, with one system call for neighbours.  Reorders `reads`.
  void read_all(std::span<BodyRead> reads) const;
  const ValueFile& file_of(const Reference& reference) const;
  // Makes the files durable, and returns the record that lists them.
  std::string sync() const;
  uint64_t bytes() const;

  std::string marker;  // empty until the first file is created
  std::map<uint64_t, std::shared_ptr<ValueFile>> files;
  uint64_t active = 0;  // the only file that can still grow; 0: none
};

// Appends to the value files of one database.  Not thread-safe.
class ValueWriter {
 public:
  // LevelDB keeps this much of each value, for get_heads().  That holds the host's revisions for
  // nearly all keys, and each further byte slows the compactions.
  static constexpr size_t kHeadBytes = 48;
  // A smaller value takes little more space than a reference, which is not worth a read.
  static constexpr size_t kSeparateBytesMin = 192;

  ValueWriter(std::string dir, const Options& options, const std::atomic<bool>* waits);
  // Opens the files that the record lists, and removes what a crash left beside them.  An empty
  // record lists none.
  // With `salvages`, what is missing of a file becomes zeros, which fail the checksums.
  void open(std::string_view record, bool salvages);
  // Replaces a lost record, for a salvage.  Throws CORRUPT if no reference shows the marker.
  std::string infer_record(leveldb::Iterator& pairs) const;
  static uint64_t count_files(std::string_view record);

  // Changes only when a file is created, closed or dropped.
  const std::shared_ptr<const ValueList>& list() const { return list_; }

  // Returns what LevelDB must store for `value`: the value itself, or a reference that is valid
  // until the next call.  `may_separate` allows a reference.  Borrows `value` until write().
  std::string_view add(std::string_view value, bool may_separate);
  // Like add(), for a body as it is stored.  Returns `reference` with its new position.
  std::string_view add_stored(Reference reference, std::string_view stored);
  // Writes the added values.  Only then can their references be read.
  void write();
  // The size of all bodies that add() has accepted.
  uint64_t added_bytes() const { return added_bytes_; }

  // Makes the next value start a new file.
  void close_active();
  // Takes a closed file off the list.  The caller removes it when the new list is durable.
  void drop(uint64_t number);

 private:
  std::string path_of(uint64_t number) const;
  uint64_t file_bytes_max(const ValueList& list) const;
  std::string_view compress(std::string_view body);
  void append_pending();
  void start_file();

  const std::string dir_;
  const bool compresses_;
  const uint64_t files_per_total_;
  const std::atomic<bool>* const waits_;
  std::shared_ptr<const ValueList> list_ = std::make_shared<ValueList>();
  uint64_t newest_ = 0;
  uint64_t active_bytes_ = 0;  // including `pending_`
  uint64_t active_bytes_max_ = 0;
  uint64_t added_bytes_ = 0;
  std::vector<iovec> pending_;
  std::deque<std::string> compressed_;  // until write()
  uint64_t backoff_ = 0;                // grows while bodies do not compress
  uint64_t untried_bytes_ = 0;          // to store without an attempt
  std::string encoded_;
};

}  // namespace kvstore::storage_leveldb
