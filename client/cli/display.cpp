#include "display.hpp"

#include <algorithm>
#include <cassert>
#include <clocale>
#include <cstdint>
#include <cstdlib>
#include <cwchar>

#include <kvstore/sdk/text/control.hpp>
#include <kvstore/sdk/text/utf8.hpp>

#include <fmt/format.h>

#include "base/utc.hpp"

namespace kvstore::cli {
namespace {

std::string escape_byte(char c) {
  if (c == '\n') return "\\n";
  if (c == '\r') return "\\r";
  if (c == '\t') return "\\t";
  if (c == '\\') return "\\\\";
  return fmt::format("\\x{:02x}", static_cast<uint8_t>(c));
}

// Returns the display form of the first character in `bytes`, and its length in bytes.
std::pair<std::string, size_t> show_next(std::string_view bytes, bool is_terminal) {
  const size_t length = sdk::utf8_length(bytes);
  if (length == 0) return {escape_byte(bytes[0]), 1};
  const std::string_view character = bytes.substr(0, length);
  const auto code = sdk::control_code(character);
  const bool is_control = code && (is_terminal || *code < 0xA0);
  if (!is_control && character != "\\") return {std::string(character), length};
  std::string out;
  for (const char c : character) out += escape_byte(c);
  return {out, length};
}

size_t count_characters(std::string_view text) {
  return static_cast<size_t>(std::count_if(
      text.begin(), text.end(), [](char c) { return (static_cast<uint8_t>(c) & 0xC0) != 0x80; }));
}

// Returns the columns that UTF-8 text takes on a terminal, whatever the user's locale.
size_t width_of(const std::string& text) {
  static const locale_t utf8 = ::newlocale(LC_CTYPE_MASK, "C.UTF-8", nullptr);
  const locale_t before = ::uselocale(utf8);
  std::wstring wide(text.size(), L'\0');
  wide.resize(std::min(std::mbstowcs(wide.data(), text.c_str(), wide.size()), wide.size()));
  size_t width = 0;
  // wcwidth() returns -1 for a character that it does not know.
  for (const wchar_t c : wide) width += static_cast<size_t>(std::abs(::wcwidth(c)));
  ::uselocale(before);
  return width;
}

}  // namespace

bool is_text(std::string_view bytes, bool lines) {
  while (!bytes.empty()) {
    const size_t length = sdk::utf8_length(bytes);
    if (length == 0) return false;
    if (const auto code = sdk::control_code(bytes.substr(0, length))) {
      const bool layout = *code == '\n' || *code == '\t';
      if (!lines || !(layout || sdk::is_direction_mark(*code))) return false;
    }
    bytes.remove_prefix(length);
  }
  return true;
}

std::string escape(std::string_view bytes, bool is_terminal) {
  return shorten(bytes, SIZE_MAX, is_terminal);
}

std::string escape_lines(std::string_view bytes) {
  std::string out;
  out.reserve(bytes.size());
  while (!bytes.empty()) {
    const auto [shown, taken] = show_next(bytes, /*is_terminal=*/true);
    const std::string_view character = bytes.substr(0, taken);
    out += is_text(character, /*lines=*/true) ? character : shown;
    bytes.remove_prefix(taken);
  }
  return out;
}

std::string escape_json(std::string_view json) {
  std::string out;
  out.reserve(json.size());
  while (!json.empty()) {
    const std::string_view character = json.substr(0, std::max<size_t>(sdk::utf8_length(json), 1));
    // The encoder has escaped the ASCII controls in strings.  The others are indentation.
    const uint32_t code = sdk::control_code(character).value_or(0);
    if (code >= 0x7F) {
      out += fmt::format("\\u{:04x}", code);
    } else {
      out += character;
    }
    json.remove_prefix(character.size());
  }
  return out;
}

std::string count_text(uint64_t count, const std::string& noun) {
  return std::to_string(count) + " " + noun + (count == 1 ? "" : "s");
}

std::string count_text(uint64_t count, const std::string& noun, bool is_terminal) {
  return count_text(count, noun) + (count == 1 && !is_terminal ? "s" : "");
}

std::string seconds_text(uint64_t ms) {
  const uint64_t seconds = ms / 1000;
  if (seconds >= 3600) return fmt::format("{}h {}m", seconds / 3600, seconds / 60 % 60);
  return seconds >= 60 ? fmt::format("{}m {}s", seconds / 60, seconds % 60)
                       : fmt::format("{}.{}s", seconds, ms / 100 % 10);
}

std::string utc_text(std::time_t time) {
  return format_utc(time).value_or("?");
}

std::string shorten(std::string_view bytes, size_t columns, bool is_terminal) {
  std::string out;
  size_t width = 0;
  while (!bytes.empty()) {
    const auto [shown, taken] = show_next(bytes, is_terminal);
    width += count_characters(shown);
    if (width > columns) return out + "...";
    out += shown;
    bytes.remove_prefix(taken);
  }
  return out;
}

std::string value_summary(const client::Item& item, bool is_terminal) {
  if (item.value_omitted) return "(" + std::to_string(item.value_bytes) + " bytes)";
  return shorten(item.value, kValueColumns, is_terminal);
}

std::string paint(const Cell& cell, bool colours) {
  if (!colours || cell.colour == Colour::kNone) return cell.text;
  const char* code = cell.colour == Colour::kGood  ? "\x1b[32m"
                     : cell.colour == Colour::kBad ? "\x1b[31m"
                                                   : "\x1b[1m";
  return code + cell.text + "\x1b[0m";
}

Table::Table(std::vector<std::string> titles) : titles_(std::move(titles)) {}

void Table::add(std::vector<Cell> cells) {
  assert(cells.size() == titles_.size());
  rows_.push_back(std::move(cells));
}

void Table::print(std::ostream& out, bool colours) const {
  std::vector<size_t> widths;
  for (size_t i = 0; i < titles_.size(); ++i) {
    size_t width = width_of(titles_[i]);
    for (const auto& row : rows_) width = std::max(width, width_of(row[i].text));
    widths.push_back(width);
  }
  const auto print_row = [&](const std::vector<Cell>& row) {
    for (size_t i = 0; i < row.size(); ++i) {
      out << paint(row[i], colours);
      if (i + 1 < row.size()) out << std::string(widths[i] - width_of(row[i].text) + 2, ' ');
    }
    out << '\n';
  };
  std::vector<Cell> head;
  for (const auto& title : titles_) head.push_back({title, Colour::kStrong});
  print_row(head);
  for (const auto& row : rows_) print_row(row);
}

std::string quoted(const std::string& text) {
  std::string out = "'";
  for (const char c : text) out += c == '\'' ? std::string("'\\''") : std::string(1, c);
  return out + "'";
}

}  // namespace kvstore::cli
