// Declarations shared by paged and streamed lists.
#pragma once

#include <optional>
#include <string>

#include "handlers/kv_common.hpp"
#include "text/key_range.hpp"

namespace kvstore::http {

struct ListPlan {
  const kvs_engine* engine = nullptr;
  kvs_read_options read{};  // at the revision of the cursor
  KeyRange range;           // the requested range, to which cursors are tied
  KeyRange rest;            // the part of `range` after the cursor
  uint64_t limit = 0;       // 0: all
  bool keys_only = false;
  std::string separator;                  // empty: no groups
  size_t prefix_bytes = 0;                // the length of the parameter "prefix"
  std::string contains;                   // empty: no search
  bool in_values = false;                 // search the values instead of the keys
  bool ignores_case = false;              // `contains` is folded
  bool counts = false;                    // count the keys of each group and of the range
  std::optional<uint64_t> preview_bytes;  // implies keys_only

  bool browses() const {
    return !separator.empty() || !contains.empty() || counts || preview_bytes;
  }
  // Returns the key up to and including the first separator after the prefix. Returns an empty
  // string if the key is in no group.
  std::string_view group_of(std::string_view key) const;
  std::string cursor_after(std::string_view last_key, uint64_t revision) const;
};

// Total size of the keys and values in one page. This is 4 MiB in base64.
inline constexpr uint64_t kPageBytes = 3 << 20;
inline constexpr std::string_view kLinesType = "application/x-ndjson";

// Throws ApiError(503) if the deadline has passed.
void check_deadline(const Context& context, uint64_t deadline_ns);

// Appends the members that follow the items of a page, and closes the document. `cursor` is empty
// if no items remain.
void append_page_end(uint64_t revision, uint64_t count, const std::string& cursor,
                     std::string* out);

// Returns one page of a plan that browses().
Response browse_response(const Context& context, ListPlan plan, const Reader& reader,
                         uint64_t deadline_ns);

// Streams the items of one revision, one JSON object per line. Includes large values and uses
// bounded memory. `search_ns` limits the time spent searching for each next item.
//
// The last line is {"end":true,"revision","count","more","cursor"?} or {"error":{...}}. A stream
// with neither was truncated. If the engine expires the reader because the client is slow, the
// stream continues with a new reader at the same revision.
Task<> stream_list(Exchange& exchange, kvs_call call, ListPlan* plan, uint64_t search_ns);

// Appends the last line. `cursor` is the position to resume from, or empty if no items remain.
void append_end_line(uint64_t revision, uint64_t count, const std::string& cursor,
                     std::string* out);

}  // namespace kvstore::http
