// Reads JSON that a person wrote or saved, and explains what is wrong with it.  The explanations
// quote no values, which may be secrets.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include <kvstore/sdk/text/json.hpp>
#include <kvstore/sdk/text/secret.hpp>

namespace kvstore::sdk {

struct TextPosition {
  uint64_t line = 1, column = 1;

  // Returns the position after `text`, which begins here.
  TextPosition after(std::string_view text) const {
    const auto lines = static_cast<uint64_t>(std::count(text.begin(), text.end(), '\n'));
    return {line + lines, lines == 0 ? column + text.size() : text.size() - text.rfind('\n')};
  }
  std::string text() const {
    return "line " + std::to_string(line) + ", column " + std::to_string(column);
  }
};

// Returns "is UTF-16; ..." or the like if a file that begins with `head` is not plain text, or "".
inline std::string explain_encoding(std::string_view head) {
  if (head.starts_with("\x1F\x8B")) return "is compressed with gzip; decompress it first";
  if (head.starts_with("PK\3\4") || head.starts_with("\x28\xB5\x2F\xFD"))
    return "is compressed; decompress it first";
  const bool is_wide = head.size() >= 2 && (head[0] == '\0') != (head[1] == '\0');
  if (is_wide || head.starts_with("\xFF\xFE") || head.starts_with("\xFE\xFF"))
    return "is UTF-16; save it as UTF-8";
  return "";
}

namespace json_input {

inline constexpr std::string_view kBlank = " \t\r\n";
inline constexpr std::string_view kWordCharacters =
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.";
inline constexpr const char* kNulByte = "a NUL byte; remove it";

// Returns what a text that begins with `head` is instead of JSON, or "" if it looks like JSON.
inline std::string other_format(std::string_view head) {
  if (std::string encoding = explain_encoding(head); !encoding.empty()) return encoding;
  if (head.starts_with(kByteOrderMark)) head.remove_prefix(kByteOrderMark.size());
  const size_t first = head.find_first_not_of(kBlank);
  if (first == head.npos) return "is empty";
  const size_t name_end = head.find_first_not_of(kWordCharacters, first + 1);
  if (head[first] == '[' && name_end != head.npos && head[name_end] == ']' &&
      head[first + 1] >= 'a')
    return "must be JSON, not TOML or INI";
  if (head[first] == '{' || head[first] == '[' || head[first] == '/') return "";
  const size_t token = head.find_first_of("{[\":");
  if (token != head.npos && head[token] == ':' && head.find_first_of(kBlank, token) == token + 1)
    return "must be JSON, not YAML";
  return head[first] == '#' ? "" : "must begin with { or [";
}

// `word` is the beginning of a word outside quotes.  Returns "" if it is merely cut off.
inline std::string unquoted_word(std::string_view word) {
  for (const std::string_view literal : {"true", "false", "null"}) {
    if (literal.starts_with(word)) return "";
  }
  if (word.front() >= '0' && word.front() <= '9')
    return "a number with a unit needs double quotes, as in \"24h\"";
  const bool may_be_literal = word == "T" || word == "F" || word == "N";
  return std::string(may_be_literal ? "true, false and null are in lower case, and " : "") +
         "keys and strings need double quotes";
}

// Returns the mistake if the last character of `read` is a common one, or "".
inline std::string common_mistake(std::string_view read) {
  if (read.empty()) return "";
  const char last = read.back();
  if (last == '/' || last == '#') return "JSON has no comments; remove this one";
  if (last == '\'') return "strings need double quotes";
  if (last == '\xE2' || last == '\xC2')
    return "a typographic quote or a special space; use a plain one";
  if (kWordCharacters.find(last) != kWordCharacters.npos)
    return unquoted_word(read.substr(read.find_last_not_of(kWordCharacters) + 1));
  read.remove_suffix(1);
  const size_t previous = read.find_last_not_of(kBlank);
  if ((last == ']' || last == '}') && previous != read.npos && read[previous] == ',')
    return std::string("remove the trailing comma before this ") + last;
  return "";
}

// Like explain_json_error(), but returns only the cause.
inline std::string cause(std::string_view subject, std::string_view head, std::string_view read,
                         std::string_view message) {
  if (const std::string format = other_format(head); !format.empty())
    return std::string(subject) + ' ' + format;
  if (read.ends_with('\0')) return kNulByte;
  const size_t dash = message.find(" - ");
  if (dash == message.npos) return "a number is out of range";
  message = message.substr(dash + 3);
  message = message.substr(0, message.find("; last read: "));
  if (message.starts_with("invalid string: ill-formed UTF-8"))
    return std::string(subject) + " has another encoding; save it as UTF-8";
  const bool is_token = message == "invalid literal" || message.starts_with("unexpected '");
  const std::string mistake = is_token ? common_mistake(read) : "";
  return mistake.empty() ? std::string(message) : mistake;
}

}  // namespace json_input

// Explains a syntax error.  `subject` names the text, as in "the file".  `head` is its beginning,
// `read` ends with the last character that the parser read, and `message` is nlohmann's.
inline std::string explain_json_error(std::string_view subject, std::string_view head,
                                      std::string_view read, std::string_view message) {
  return "not valid JSON: " + json_input::cause(subject, head, read, message);
}

template <typename Json>
std::string explain_repeated_key(const std::string& name) {
  constexpr size_t kShownBytes = 64;
  return "the key " +
         Json(name.substr(0, kShownBytes)).dump(-1, ' ', true, Json::error_handler_t::replace) +
         " appears twice in one object; keep only one";
}

// Like parse_json(), but also refuses a repeated key, whose first value a parser would drop.  On
// failure, sets `*error` to "line L, column C: cause".
template <typename Json>
std::optional<Json> read_json(std::string_view text, std::string_view subject, std::string* error,
                              const JsonLimits& limits = {}) {
  const auto fail = [&](size_t offset, const std::string& cause) {
    *error = TextPosition().after(text.substr(0, offset)).text() + ": " + cause;
    return std::nullopt;
  };
  std::vector<std::set<std::string>> keys;  // of each open object or array
  size_t quote = 0;
  std::string repeated;
  size_t repeated_at = 0;
  const JsonExtent extent = scan_json(text, limits, [&](size_t i, size_t depth) {
    keys.resize(depth);
    if (text[i] == '"') quote = i;
    if (text[i] != ':' || depth == 0 || quote == 0 || repeated_at != 0) return;
    const Json key = parse_json<Json>(text.substr(quote, i - quote));
    if (key.is_string() && !keys.back().insert(key.template get<std::string>()).second) {
      repeated = key.template get<std::string>();
      repeated_at = quote;
    }
    quote = 0;
  });
  if (extent.end == JsonExtent::End::kTooDeep)
    return fail(extent.bytes - 1,
                "more than " + std::to_string(limits.depth_max) + " levels of nesting");
  if (extent.end == JsonExtent::End::kTooLarge)
    return fail(extent.bytes - 1, "more than " + std::to_string(limits.elements_max) + " elements");
  try {
    Json document = Json::parse(text);
    if (const size_t nul = text.find('\0'); nul != text.npos)
      return fail(nul, std::string("not valid JSON: ") + json_input::kNulByte);
    if (repeated_at != 0) return fail(repeated_at, explain_repeated_key<Json>(repeated));
    return document;
  } catch (const typename Json::parse_error& e) {
    return fail(e.byte - 1, explain_json_error(subject, text, text.substr(0, e.byte), e.what()));
  } catch (const typename Json::out_of_range&) {
    *error = "a number is out of range";
    return std::nullopt;
  }
}

}  // namespace kvstore::sdk
