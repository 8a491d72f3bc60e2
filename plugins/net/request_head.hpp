// Reads the request line and header fields with Poco. Poco is lenient, so input that two parsers
// could interpret differently is rejected first.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include <Poco/Net/HTTPRequest.h>

#include "net/http.hpp"

namespace kvstore::net {

// Returns the length of the header at the start of `bytes`, including the empty line, or 0 if it is
// incomplete. Throws HttpError(400) at the first line that does not end in CRLF. `checked` records
// how far earlier calls have scanned the same bytes.
size_t find_head_end(std::string_view bytes, size_t* checked);

// Fields with longer names are ignored. No server reads one, and Poco compares each name with all
// earlier ones, which would let one head occupy an event loop for milliseconds.
inline constexpr size_t kFieldNameBytesMax = 32;

// Returns the value of a field, or an empty view. Since Poco 1.15, get() with a default returns a
// temporary.
inline std::string_view field_of(const Poco::Net::HTTPRequest& request, const std::string& name) {
  const auto field = request.find(name);
  return field == request.end() ? std::string_view() : field->second;
}

// A request with its method and values exactly as they were sent. Reused for every request of a
// connection.
class RequestHead final : public Poco::Net::HTTPRequest {
 public:
  // Parses a complete header. Throws HttpError. The caller must then close the connection,
  // because nothing that follows a framing error can be trusted.
  void parse(std::string_view head);

  std::string_view path() const { return path_; }
  std::string_view query() const { return query_; }
  bool http_1_1() const { return getVersion() == HTTP_1_1; }
  bool has_body() const { return chunked_ || content_length_.value_or(0) != 0; }

  // Use these instead of Poco's accessors, which search the fields each time, have a signed length,
  // and lack the rules for HTTP/1.0.
  std::optional<uint64_t> content_length() const { return content_length_; }
  bool chunked() const { return chunked_; }
  bool keep_alive() const { return keep_alive_; }
  bool expects_continue() const { return expects_continue_; }

 private:
  bool update_values(std::string_view old_fields, std::string_view fields);
  void read_fields(std::string_view fields);
  bool join_lists();
  void take_connection();
  void take_length();
  void take_expect();

  std::string kept_fields_;        // the text of the current fields; empty if long or refused
  std::string_view path_, query_;  // parts of getURI()
  std::optional<uint64_t> content_length_;
  bool chunked_ = false;
  bool keep_alive_ = true;
  bool expects_continue_ = false;
};

}  // namespace kvstore::net
