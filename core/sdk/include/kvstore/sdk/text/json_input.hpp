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

// Returns the cause in the `message` of nlohmann's exception, without the text that it quotes.
inline std::string json_error_cause(std::string_view message) {
  const size_t dash = message.find(" - ");
  if (dash == message.npos) return "a number is out of range";
  message.remove_prefix(dash + 3);
  return std::string(message.substr(0, message.find("; last read: ")));
}

// `subject` names the text, as in "the file".
inline std::string explain_json_error(std::string_view subject, const std::string& cause) {
  return std::string(subject) + " is not valid JSON in UTF-8: " + cause;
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
      return fail(nul, explain_json_error(subject, "a NUL byte"));
    if (repeated_at != 0) return fail(repeated_at, explain_repeated_key<Json>(repeated));
    return document;
  } catch (const typename Json::parse_error& e) {
    return fail(e.byte - 1, explain_json_error(subject, json_error_cause(e.what())));
  } catch (const typename Json::out_of_range&) {
    *error = "a number is out of range";
    return std::nullopt;
  }
}

}  // namespace kvstore::sdk
