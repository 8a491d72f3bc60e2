#include "item_lines.hpp"

#include "codec.hpp"
#include "http.hpp"

namespace kvstore::client {
namespace {

Error malformed(const std::string& what) {
  return {ErrorKind::kMalformedResponse, "malformed_response", "the stream of keys " + what};
}

}  // namespace

bool ItemLines::feed(std::string_view bytes) {
  while (!bytes.empty()) {
    const size_t end = bytes.find('\n');
    if (line_.size() + bytes.substr(0, end).size() > kResponseBytesMax) {
      error_ = malformed("has a line that is too long");
      return false;
    }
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
  if (ended_) {
    error_ = malformed("continues after its end marker");
    return false;
  }
  if (auto item = parse_item(line)) {
    ++count_;
    return (*sink_)(*item);
  }
  const auto document = parse_object(line);
  if (document && get_bool(*document, "end")) {
    ended_ = true;
    more_ = get_bool(*document, "more");
    revision_ = get_number(*document, "revision");
    if (get_number(*document, "count") != count_)
      error_ = malformed("has the wrong number of keys");
    return !error_;
  }
  const Json* failure = document ? find_object(*document, "error") : nullptr;
  if (failure == nullptr) {
    error_ = malformed("has a malformed line");
  } else {
    const bool retryable = get_bool(*failure, "retryable");
    error_ = Error{retryable ? ErrorKind::kUnreachable : ErrorKind::kRefused,
                   get_string(*failure, "code"), get_string(*failure, "message")};
  }
  return false;
}

}  // namespace kvstore::client
