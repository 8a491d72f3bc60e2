// Writes the lines of an export, and defines the marks by which `import` detects a truncated one.
//
// Each line is one key.  The first line has a start mark, and the last has an end mark with the
// number of keys.  The marks are whitespace before the closing brace, so that no JSON parser sees
// them: programs that expect a key on each line work, and jq removes the marks when it filters.
#pragma once

#include <bit>
#include <cstdint>
#include <optional>
#include <ostream>
#include <string>
#include <string_view>

#include "json_out.hpp"

namespace kvstore::cli {

inline constexpr std::string_view kExportStartMark = " \t ";

// The start mark, followed by `keys` in binary: a tab is 1 and a space is 0.
inline std::string export_end_mark(uint64_t keys) {
  std::string mark(kExportStartMark);
  for (uint64_t bit = std::bit_floor(keys); bit != 0; bit >>= 1) mark += keys & bit ? '\t' : ' ';
  return mark;
}

// Returns the number of keys if `blanks` is an end mark, 0 for a start mark, and otherwise nullopt.
inline std::optional<uint64_t> parse_export_mark(std::string_view blanks) {
  if (!blanks.starts_with(kExportStartMark)) return std::nullopt;
  uint64_t keys = 0;
  for (const char c : blanks.substr(kExportStartMark.size())) keys = keys * 2 + (c == '\t');
  return blanks == export_end_mark(keys) ? std::optional(keys) : std::nullopt;
}

// Holds back one line, because only finish() can tell which is the last.
class ExportWriter {
 public:
  explicit ExportWriter(std::ostream& out) : out_(out) {}

  // Returns false if the stream has failed.  `import` writes the key to `keyspace`, if it is given.
  bool add(const client::Item& item, const std::string& keyspace = "") {
    print_held(keys_ == 1 ? kExportStartMark : "");
    Json document = item_document(item, /*with_value=*/true);
    if (!keyspace.empty()) document["keyspace"] = keyspace;
    held_ = escape_json(document.dump());
    ++keys_;
    return out_.good();
  }

  // Prints the last line, with the end mark if `complete`.  Returns false if the stream has failed.
  bool finish(bool complete) {
    print_held(complete ? export_end_mark(keys_) : std::string(keys_ == 1 ? kExportStartMark : ""));
    return out_.flush().good();
  }

  uint64_t keys() const { return keys_; }

 private:
  void print_held(std::string_view mark) {
    if (held_.empty()) return;
    held_.pop_back();
    out_ << held_ << mark << "}\n";
    held_.clear();
  }

  std::ostream& out_;
  std::string held_;
  uint64_t keys_ = 0;
};

}  // namespace kvstore::cli
