#include "text/json_scanner.hpp"

#include <algorithm>

#include <kvstore/sdk/text/json_input.hpp>

#include <nlohmann/json.hpp>

#include "text/scalar.hpp"

namespace kvstore::http {
namespace {

// Returns true if the content of a string needs neither decoding nor UTF-8 validation.
bool is_plain_ascii(std::string_view text) {
  // Bytes outside ASCII are negative.
  const auto is_plain = [](char c) { return static_cast<int8_t>(c) >= ' '; };
  return text.find('\\') == text.npos && std::all_of(text.begin(), text.end(), is_plain);
}

// Returns the length of the string token at the start of `text`, including both quotes.
size_t string_token_bytes(std::string_view text) {
  size_t i = 1;
  while (i < text.size() && text[i] != '"') i += text[i] == '\\' ? 2u : 1u;
  return std::min(i + 1, text.size());
}

}  // namespace

JsonScanner::JsonScanner(std::string_view body) : body_(body), rest_(body) {
  accept_word(sdk::kByteOrderMark);
}

bool JsonScanner::accept(char c) {
  if (peek() != c) return false;
  rest_.remove_prefix(1);
  return true;
}

void JsonScanner::expect(char c) {
  if (!accept(c)) throw syntax_error();
}

void JsonScanner::expect_end() {
  if (peek() != '\0' || !rest_.empty()) throw syntax_error();
}

bool JsonScanner::at_container() {
  const char c = peek();
  return c == '{' || c == '[';
}

std::string JsonScanner::take_string() {
  if (peek() != '"') throw syntax_error();
  const size_t quote = rest_.find('"', 1);
  if (quote == rest_.npos) throw syntax_error();
  if (const std::string_view text = rest_.substr(1, quote - 1); is_plain_ascii(text)) {
    rest_.remove_prefix(quote + 1);
    return std::string(text);
  }
  auto value = nlohmann::json::parse(take_bytes(string_token_bytes(rest_)), nullptr, false);
  if (!value.is_string()) throw syntax_error();
  return std::move(value.get_ref<std::string&>());
}

JsonScalar JsonScanner::take_scalar() {
  using Kind = JsonScalar::Kind;
  if (peek() == '"') return {.kind = Kind::kString, .text = take_string()};
  if (accept_word("true")) return {.kind = Kind::kBoolean, .text = {}, .boolean = true};
  if (accept_word("false")) return {.kind = Kind::kBoolean, .text = {}, .boolean = false};
  if (accept_word("null")) return {};
  const std::string_view token = take_bytes(rest_.find_first_not_of("0123456789+-.eE"));
  const auto number = parse_unsigned(token);
  const bool has_leading_zero = token.size() > 1 && token.front() == '0';
  if (number && !has_leading_zero) return {.kind = Kind::kUnsigned, .text = {}, .number = *number};
  if (nlohmann::json::parse(token, nullptr, false).is_discarded()) throw syntax_error();
  return {};
}

char JsonScanner::peek() {
  for (; !rest_.empty(); rest_.remove_prefix(1)) {
    const char c = rest_.front();
    if (c != ' ' && c != '\t' && c != '\n' && c != '\r') return c;
  }
  return '\0';
}

bool JsonScanner::accept_word(std::string_view word) {
  if (!rest_.starts_with(word)) return false;
  rest_.remove_prefix(word.size());
  return true;
}

std::string_view JsonScanner::take_bytes(size_t count) {
  const std::string_view bytes = rest_.substr(0, count);
  rest_.remove_prefix(bytes.size());
  return bytes;
}

// Asks nlohmann for the position, so that it is the same as on other routes. That parser stops at
// the current token, so it only builds what the caller has already accepted.
ApiError JsonScanner::syntax_error() const {
  size_t position = body_.size() - rest_.size();
  std::string cause = "a NUL byte";
  try {
    const auto unused = nlohmann::json::parse(body_);
    ++position;  // nlohmann has taken a NUL for the end
  } catch (const nlohmann::json::parse_error& e) {
    position = e.byte;
    cause = sdk::json_error_cause(e.what());
  } catch (const nlohmann::json::out_of_range& e) {
    cause = sdk::json_error_cause(e.what());  // the number ends at `position`
  }
  return bad_request("the body is not valid JSON (at byte " + std::to_string(position) +
                     "): " + cause);
}

}  // namespace kvstore::http
