#include "text/json_reader.hpp"

#include <algorithm>
#include <utility>

#define BOOST_JSON_STACK_BUFFER_SIZE 16384
#include <kvstore/sdk/text/secret.hpp>

#include <boost/json/basic_parser_impl.hpp>
#include <boost/json/src.hpp>

#include "api_error.hpp"

namespace kvstore::http {

struct JsonReader::Parser {
  struct Handler {
    using Error = boost::system::error_code&;
    using Kind = JsonScalar::Kind;
    static constexpr size_t max_object_size = SIZE_MAX, max_array_size = SIZE_MAX;
    static constexpr size_t max_string_size = SIZE_MAX;
    static constexpr size_t max_key_size = 256;  // far above the name of any field

    explicit Handler(JsonReader* to) : reader(*to) {}

    bool on_object_begin(Error) { return reader.on_open(true), true; }
    bool on_array_begin(Error) { return reader.on_open(false), true; }
    bool on_object_end(size_t, Error) { return reader.on_close(), true; }
    bool on_array_end(size_t, Error) { return reader.on_close(), true; }
    bool on_key_part(std::string_view s, size_t, Error) { return name += s, true; }
    bool on_key(std::string_view s, size_t, Error) {
      return reader.on_name(std::exchange(name += s, {})), true;
    }
    bool on_string_part(std::string_view s, size_t, Error) {
      return reader.on_string(s, false), true;
    }
    bool on_string(std::string_view s, size_t, Error) { return reader.on_string(s, true), true; }
    bool on_uint64(uint64_t n, std::string_view, Error) {
      return reader.on_scalar({.kind = Kind::kUnsigned, .number = n}), true;
    }
    bool on_int64(int64_t n, std::string_view s, Error e) {
      return n < 0 || s == "-0" ? on_null(e) : on_uint64(static_cast<uint64_t>(n), s, e);
    }
    bool on_double(double, std::string_view, Error e) { return on_null(e); }
    bool on_bool(bool b, Error) {
      return reader.on_scalar({.kind = Kind::kBoolean, .boolean = b}), true;
    }
    bool on_null(Error) { return reader.on_scalar({}), true; }
    static bool on_document_begin(Error) { return true; }
    static bool on_document_end(Error) { return true; }
    static bool on_number_part(std::string_view, Error) { return true; }
    static bool on_comment_part(std::string_view, Error) { return true; }
    static bool on_comment(std::string_view, Error) { return true; }

    JsonReader& reader;
    std::string name;
  };

  explicit Parser(JsonReader* reader) : boost({}, reader) {}
  boost::json::basic_parser<Handler> boost;
};

JsonReader::JsonReader() : parser_(std::make_unique<Parser>(this)) {}
JsonReader::~JsonReader() = default;

void JsonReader::read(std::string_view piece, bool is_last) {
  const std::string_view mark = sdk::kByteOrderMark;
  while (offset_ == mark_bytes_ && offset_ < mark.size() && piece.starts_with(mark[offset_])) {
    piece.remove_prefix(1);
    mark_bytes_ = ++offset_;
  }
  if (piece.empty() && !is_last) return;
  // Boost overflows its buffer if a character that began in an earlier call precedes a long string.
  constexpr size_t kSliceBytes = BOOST_JSON_STACK_BUFFER_SIZE - 4;
  boost::system::error_code error = boost::json::error::syntax;
  while (mark_bytes_ == 0 || mark_bytes_ == mark.size()) {
    const size_t bytes = std::min(piece.size(), kSliceBytes);
    const bool has_more = !is_last || bytes < piece.size();
    const size_t taken = parser_->boost.write_some(has_more, piece.data(), bytes, error);
    offset_ += taken;
    piece.remove_prefix(taken);
    if (error || taken < bytes) break;
    if (piece.empty()) return;
  }
  throw bad_request("the body is not valid JSON in UTF-8 (at byte " + std::to_string(offset_ + 1) +
                    "): " + (error ? error.message() : "text after its end"));
}

}  // namespace kvstore::http
