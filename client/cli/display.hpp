// Human-readable output: tables, escaping and colours.
#pragma once

#include <cstdint>
#include <ctime>
#include <ostream>
#include <string>
#include <string_view>
#include <vector>

#include <kvstore/client/types.hpp>

namespace kvstore::cli {

// Returns true for UTF-8 without control characters.  `lines` allows tabs, newlines and
// direction marks.
bool is_text(std::string_view bytes, bool lines);

// Formats `bytes` on one line, using C escapes for control characters, backslashes and invalid
// UTF-8.  Unless `is_terminal`, it keeps separators and the characters that set the text direction.
std::string escape(std::string_view bytes, bool is_terminal = true);

// Like escape(), but keeps backslashes and whatever is_text() allows in lines.
std::string escape_lines(std::string_view bytes);

// Replaces the control characters in encoded JSON with escapes that have the same meaning.
std::string escape_json(std::string_view json);

// Returns "1 key" or "2 keys" for the noun "key".
std::string count_text(uint64_t count, const std::string& noun);
// The same on a terminal.  Elsewhere the noun is always plural, for lines that scripts match.
std::string count_text(uint64_t count, const std::string& noun, bool is_terminal);

// Formats a duration such as "2.5s", "59m 8s" or "3h 20m".
std::string seconds_text(uint64_t ms);

// Formats a time such as "2026-03-01T12:00:00Z".
std::string utc_text(std::time_t time);

// Maximum width of a value in a table.
inline constexpr size_t kValueColumns = 60;

// Like escape(), but truncates after `columns` characters and adds "...".  Never splits an escape.
std::string shorten(std::string_view bytes, size_t columns, bool is_terminal = true);

// Returns the shortened value, or its size if the value is omitted.
std::string value_summary(const client::Item& item, bool is_terminal = true);

enum class Colour { kNone, kGood, kBad, kStrong };

struct Cell {
  std::string text;  // already escaped
  Colour colour = Colour::kNone;
};

// Left-aligned columns, two spaces apart; the last one is not padded.
class Table {
 public:
  explicit Table(std::vector<std::string> titles);
  // Adds a row.  Requires one cell per title.
  void add(std::vector<Cell> cells);
  void print(std::ostream& out, bool colours) const;

 private:
  std::vector<std::string> titles_;
  std::vector<std::vector<Cell>> rows_;
};

std::string paint(const Cell& cell, bool colours);

// Single-quotes `text` for a shell.
std::string quoted(const std::string& text);

}  // namespace kvstore::cli
