// Parses the request line and header fields. Rejects input that two parsers could interpret
// differently.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "net/http.hpp"

namespace kvstore::net {

// Returns the length of the header at the start of `bytes`, including the empty line, or 0 if it is
// incomplete. Throws HttpError(400) at the first line that does not end in CRLF. `checked` records
// how far earlier calls have scanned the same bytes.
size_t find_head_end(std::string_view bytes, size_t* checked);

// Reused for every request of a connection.
class RequestHead final : public HeaderFields {
 public:
  // Parses a complete header. Throws HttpError. The caller must then close the connection,
  // because nothing that follows a framing error can be trusted.
  void parse(std::string_view head);

  std::optional<std::string_view> find(std::string_view name) const override;

  Method method() const { return method_; }
  std::string_view path() const { return path_; }
  std::string_view query() const { return query_; }
  std::optional<uint64_t> content_length() const { return content_length_; }
  bool chunked() const { return chunked_; }
  bool http_1_1() const { return http_1_1_; }
  bool keep_alive() const { return keep_alive_; }
  bool expects_continue() const { return expects_continue_; }
  bool has_body() const { return chunked_ || content_length_.value_or(0) != 0; }

 private:
  struct Field {
    std::string_view name, value;
  };
  static std::string_view next_line(std::string_view* rest);
  void take_request_line(std::string_view line);
  void take_target(std::string_view target);
  void take_field(std::string_view line);
  void take_connection();
  void take_length();
  void take_expect();
  void refuse_duplicates() const;

  std::string text_;  // owns the bytes of the views below
  std::vector<Field> fields_;
  Method method_ = Method::kOther;
  std::string_view path_, query_;
  std::optional<uint64_t> content_length_;
  bool chunked_ = false;
  bool http_1_1_ = true;
  bool keep_alive_ = true;
  bool expects_continue_ = false;
};

}  // namespace kvstore::net
