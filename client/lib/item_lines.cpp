#include "item_lines.hpp"

#include "codec.hpp"
#include "http.hpp"

namespace kvstore::client {

bool ItemLines::fail(const std::string& what) {
  error_ = Error{ErrorKind::kMalformedResponse, "malformed_response", "the stream of keys " + what};
  return false;
}

bool ItemLines::feed(std::string_view bytes) {
  while (!bytes.empty()) {
    const size_t end = bytes.find('\n');
    if (line_.size() + bytes.substr(0, end).size() > kResponseBytesMax)
      return fail("has a line that is too long");
    // Growing in steps would need twice the memory.
    if (line_.size() > kResponseBytesMax / 16) line_.reserve(kResponseBytesMax);
    line_.append(bytes.substr(0, end));
    if (end == std::string_view::npos) return true;
    bytes.remove_prefix(end + 1);
    const bool proceed = handle_line(line_);
    line_.clear();
    if (!proceed) return false;
  }
  return true;
}

bool ItemLines::handle_line(const std::string& line) {
  if (ended_) return fail("continues after its end marker");
  if (auto item = parse_item(line)) {
    ++count_;
    return (*sink_)(*item);
  }
  const Json document = parse_object(line).value_or(Json());
  if (get_bool(document, "end")) {
    ended_ = true;
    more_ = get_bool(document, "more");
    revision_ = get_number(document, "revision");
    return get_number(document, "count") == count_ || fail("has the wrong number of keys");
  }
  const Json* failure = find_object(document, "error");
  if (failure == nullptr) return fail("has a malformed line");
  error_ = Error{get_bool(*failure, "retryable") ? ErrorKind::kUnreachable : ErrorKind::kRefused,
                 get_string(*failure, "code"), get_string(*failure, "message")};
  return false;
}

}  // namespace kvstore::client
