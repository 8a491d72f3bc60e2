// Reads a JSON body token by token. The caller knows the structure of the document.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "api_error.hpp"

namespace kvstore::http {

struct JsonScalar {
  enum class Kind : uint8_t { kString, kUnsigned, kBoolean, kOther };
  Kind kind = Kind::kOther;
  std::string text;
  uint64_t number = 0;
  bool boolean = false;
};

// Copies ASCII strings without escapes in one piece, which is many times faster than nlohmann's
// lexer. Leaves escapes, UTF-8 validation and unusual numbers to nlohmann.
//
// Every method skips leading whitespace. Syntax errors are thrown as ApiError(400).
class JsonScanner {
 public:
  // Borrows `body`.
  explicit JsonScanner(std::string_view body);

  // Consumes the next character if it is `c`.
  bool accept(char c);
  void expect(char c);
  void expect_end();
  // Returns true if an object or a list begins here.
  bool at_container();
  std::string take_string();
  JsonScalar take_scalar();

 private:
  // Returns the next character, or NUL at the end.
  char peek();
  bool accept_word(std::string_view word);
  std::string_view take_bytes(size_t count);
  ApiError syntax_error() const;

  const std::string_view body_;
  std::string_view rest_;
};

}  // namespace kvstore::http
