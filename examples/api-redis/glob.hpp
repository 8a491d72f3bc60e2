// The patterns of SCAN and PSUBSCRIBE: *, ?, [abc], [^a-c], and \ to escape a character.
#pragma once

#include <algorithm>
#include <string>

namespace redis {

// Returns the text that every match begins with.
inline std::string glob_prefix(const std::string& pattern) {
  return pattern.substr(0, pattern.find_first_of("*?[\\"));
}

// Returns true if the element of the pattern at `at` matches `c`.  Moves `at` past the element.
inline bool glob_element(std::string_view pattern, size_t& at, unsigned char c) {
  const auto skip = [&](char wanted) { return pattern.substr(at).starts_with(wanted) && ++at; };
  const auto literal = [&] {
    if (at + 1 < pattern.size()) skip('\\');
    return static_cast<unsigned char>(pattern[at++]);
  };
  if (skip('?')) return true;
  if (!skip('[')) return literal() == c;
  const bool is_negated = skip('^');
  bool is_listed = false;
  while (at < pattern.size() && !skip(']')) {
    const unsigned char first = literal();
    const unsigned char last = at + 1 < pattern.size() && skip('-') ? literal() : first;
    is_listed |= std::min(first, last) <= c && c <= std::max(first, last);
  }
  return is_listed != is_negated;
}

// Backtracks only to the last star, so the time is at most the product of the two sizes.
inline bool glob_matches(std::string_view pattern, std::string_view text) {
  size_t at = 0, after_star = 0, star_end = 0;
  for (size_t i = 0; i < text.size();) {
    if (at < pattern.size() && pattern[at] == '*') {
      after_star = ++at;
      star_end = i;
    } else if (at == pattern.size() ||
               !glob_element(pattern, at, static_cast<uint8_t>(text[i++]))) {
      if (after_star == 0) return false;
      at = after_star;
      i = ++star_end;
    }
  }
  return pattern.find_first_not_of('*', at) == pattern.npos;
}

}  // namespace redis
