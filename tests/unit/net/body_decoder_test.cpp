// Goal: bodies are decoded to their end and not a byte further, however they arrive.
// Method: every text is split at every offset and followed by the next request.
#include "net/body_decoder.hpp"

#include <doctest/doctest.h>

namespace kvstore::net::body_decoder_test {
namespace {

RequestHead head_of(const std::string& fields) {
  RequestHead head;
  head.parse("PUT /k HTTP/1.1\r\nHost: h\r\n" + fields + "\r\n");
  return head;
}

// Decodes as much of the body as possible and returns the remaining input.
std::string decode(BodyDecoder* decoder, const std::string& text, size_t cut, size_t step,
                   std::string* body) {
  std::string input;
  for (const std::string& part : {text.substr(0, cut), text.substr(cut)}) {
    input += part;
    for (size_t before = input.size() + 1; input.size() < before;) {
      before = input.size();
      std::string_view rest = input;
      const size_t size = body->size();
      decoder->decode(&rest, step, body);
      CHECK(body->size() <= size + step);
      input = std::string(rest);
    }
  }
  return input;
}

const std::string kLength = "Content-Length: 5\r\n", kChunked = "Transfer-Encoding: chunked\r\n";

}  // namespace

TEST_CASE("fixed-length and chunked bodies, split at every offset") {
  const std::string chunks = "3\r\nabc\r\n0A;name=\"v\"\r\n0123456789\r\n0\r\nT: x\r\n\r\n";
  for (const auto& [fields, text, expected] :
       {std::tuple{kLength, std::string("hello"), "hello"}, {kChunked, chunks, "abc0123456789"}}) {
    for (size_t cut = 0; cut <= text.size(); ++cut) {
      for (const size_t step : {1, 4, 1000}) {
        BodyDecoder decoder(head_of(fields));
        std::string body;
        CHECK(decode(&decoder, text + "GET", cut, step, &body) == "GET");
        CHECK(body == expected);
        CHECK(decoder.at_end());
      }
    }
  }
}

TEST_CASE("no body") {
  CHECK(BodyDecoder(head_of("")).at_end());
  CHECK(BodyDecoder(head_of("Content-Length: 0\r\n")).at_end());
}

TEST_CASE("malformed chunks") {
  for (const std::string& text :
       {std::string("x\r\n"), std::string("\r\n"), std::string("3\nabc"),
        std::string("3\r\nabcd\r\n"), std::string("-1\r\n"), std::string("0x3\r\n"),
        std::string("11111111111111111\r\n"), std::string("3\r\nabc\n0\r\n\r\n"),
        std::string(300, '0'), "0\r\nT: " + std::string(300, 'x')}) {
    CAPTURE(text);
    BodyDecoder decoder(head_of(kChunked));
    std::string body;
    try {
      decode(&decoder, text, 0, 100, &body);
      FAIL("accepted");
    } catch (const HttpError& e) {
      CHECK(e.http_status == 400);
      CHECK(e.code == "bad_request");
    }
  }
  BodyDecoder decoder(head_of(kChunked));
  std::string body, trailers = "0\r\n";
  for (int i = 0; i < 100; ++i) trailers += "T: " + std::string(100, 'x') + "\r\n";
  CHECK_THROWS_AS(decode(&decoder, trailers, 0, 100, &body), HttpError);
}

TEST_CASE("a short remainder is distinguished from a long or unknown one") {
  CHECK(BodyDecoder(head_of(kLength)).rest_is_short());
  CHECK_FALSE(BodyDecoder(head_of("Content-Length: 1000000\r\n")).rest_is_short());
  CHECK_FALSE(BodyDecoder(head_of(kChunked)).rest_is_short());
}

}  // namespace kvstore::net::body_decoder_test
