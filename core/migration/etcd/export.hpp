// Converts a state to a database of etcd 3.4 to 3.7.  Followed by its SHA-256, that is a snapshot.
#pragma once

#include "migration/etcd/key_bucket.hpp"

namespace kvstore::etcd {

struct ExportOptions {
  std::string root_hash = {};  // a bcrypt hash that replaces root's; empty: none
  OnStep on_step = [] { return Status(); };
  uint64_t sort_bytes_max = 48 << 20;  // see HistoryCursor
};

// Produces the file in pieces, with bounded memory and without temporary files.
// Lifecycle: prepare(), then next() until it returns false.  Stop at the first error.
// Errors: those of the view, write_auth_buckets() and KeyBucket.
class Export {
 public:
  // Borrows `view`, which must have the current data format.
  Export(kv::View* view, ExportOptions options) : view_(*view), options_(std::move(options)) {}
  Export(const Export&) = delete;
  Export& operator=(const Export&) = delete;

  // Converts everything once without output, because the file begins with its size.
  Result<ExportReport> prepare();
  // Appends the next piece, which may be empty.  At the end, appends nothing and returns false.
  Result<bool> next(std::string* out);

 private:
  Status begin_pass();

  kv::View& view_;
  const ExportOptions options_;
  kv::Revisions revisions_;
  std::string first_pages_, pending_;
  ExportReport report_;
  std::unique_ptr<BoltWriter> bolt_;
  std::unique_ptr<KeyBucket> keys_;  // null after a pass
};

}  // namespace kvstore::etcd
