// The cursors of paged lists and histories, which keep all pages at the revision of the first.
//
// A cursor is "rev~REVISION~POSITION".  Each API defines its own positions.  A node below feature
// level 20 takes the whole cursor for a position, so a cluster that may have one issues bare
// positions, and every node accepts them.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>

#include <kvstore/sdk/feature_level.hpp>
#include <kvstore/sdk/text/ascii.hpp>

#include "api/engine.hpp"
#include "api/error.hpp"

namespace kvstore::api {

inline constexpr uint32_t kCursorRevisionLevel = 20;
inline constexpr std::string_view kCursorMark = "rev~";

// Returns an empty string for an empty position, which means that no page follows.
inline std::string make_cursor(const kvs_engine* engine, uint64_t revision, std::string position) {
  if (position.empty()) return position;
  const uint32_t level = sdk::feature_level_of(engine).value_or(kCursorRevisionLevel);
  if (level < kCursorRevisionLevel) return position;
  return std::string(kCursorMark) + std::to_string(revision) + "~" + position;
}

// Where a page begins, and how to read it.
struct PageStart {
  std::string_view position;  // empty for the first page
  kvs_read_options read;
};

// Borrows `cursor`.  Throws ApiError(400) if `read` names another revision.
inline PageStart open_cursor(std::string_view cursor, kvs_read_options read) {
  if (!cursor.starts_with(kCursorMark)) return {cursor, read};
  const std::string_view rest = cursor.substr(kCursorMark.size());
  const size_t end = rest.find('~');
  const uint64_t revision = sdk::parse_number<uint64_t>(rest.substr(0, end)).value_or(0);
  if (revision == 0 || end == std::string_view::npos || end + 1 == rest.size())
    return {cursor, read};
  if (read.revision != 0 && read.revision != revision) {
    throw ApiError(400, "invalid_cursor",
                   "the cursor belongs to revision " + std::to_string(revision) + ", not to " +
                       std::to_string(read.revision) + ": omit the revision");
  }
  read.revision = revision;
  // A node that lags behind the one of the previous page must catch up first.
  if (read.consistency == KVS_READ_STALE) read.min_revision = std::max(read.min_revision, revision);
  return {rest.substr(end + 1), read};
}

// Awaits the read of a page, and adds the remedy to the error for a compacted cursor.
inline Task<> await_page(Task<> read, bool has_cursor) {
  try {
    co_await read;
  } catch (EngineError& error) {
    if (has_cursor && error.status == KVS_E_COMPACTED)
      error.message += "; start again from the first page";
    throw;
  }
}

}  // namespace kvstore::api
