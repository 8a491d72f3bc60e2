#include "response_reader.hpp"

#include <boost/beast/http/empty_body.hpp>
#include <boost/beast/http/parser.hpp>

namespace kvstore::bench {

namespace http = boost::beast::http;

ResponseReader::State ResponseReader::feed(std::string_view bytes) {
  if (status_ == 0) {
    if (!head_.empty()) bytes = head_ += bytes;
    http::response_parser<http::empty_body> parser;
    parser.header_limit(64 << 10);
    parser.body_limit(UINT64_MAX);
    boost::beast::error_code error;
    const size_t taken = parser.put(boost::asio::buffer(bytes.data(), bytes.size()), error);
    if (error == http::error::need_more) {
      if (head_.empty()) head_ = bytes;
      return State::kMore;
    }
    if (error || parser.need_eof() || parser.chunked()) return State::kMalformed;
    bytes.remove_prefix(taken);
    status_ = static_cast<int>(parser.get().result_int());
    closes_ = !parser.keep_alive();
    left_ = body_bytes_ = parser.content_length().value_or(0);
  }
  if (bytes.size() > left_) return State::kMalformed;
  left_ -= bytes.size();
  return left_ == 0 ? State::kDone : State::kMore;
}

}  // namespace kvstore::bench
