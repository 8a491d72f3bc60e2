// Goal: a request's head is parsed unambiguously.
// Method: heads with what they must be parsed to, and mutations that must not crash.
#include "net/request_head.hpp"

#include <random>

#include <doctest/doctest.h>

namespace kvstore::net::request_head_test {
namespace {

int refusal_of(const std::string& head) {
  try {
    RequestHead parsed;
    parsed.parse(head);
    return 0;
  } catch (const HttpError& e) {
    return e.http_status;
  }
}

std::string message_of(const std::string& fields) {
  try {
    RequestHead().parse("GET / HTTP/1.1\r\nHost: h\r\n" + fields + "\r\n");
    return "";
  } catch (const HttpError& e) {
    return e.what();
  }
}

// Checks that the field and its neighbours are parsed as they were sent.
void check_preserved(const std::string& name, const std::string& value) {
  CAPTURE(name.size());
  CAPTURE(value.size());
  CAPTURE(value.substr(0, 40));
  for (const std::string blanks : {"", " \t "}) {
    RequestHead head;
    head.parse("GET / HTTP/1.1\r\nBefore: 1\r\n" + name + ":" + blanks + value + blanks +
               "\r\nHost: h\r\n" + name + ": second\r\nContent-Length: 2\r\n\r\n");
    CHECK(head.size() == 5);
    CHECK(head.get(name) == value);
    CHECK(head.get("Before") == "1");
    CHECK(head.content_length() == 2);
  }
}

}  // namespace

TEST_CASE("the end of a head") {
  size_t checked = 0;
  CHECK(find_head_end("", &checked) == 0);
  CHECK(find_head_end("GET / HTTP/1.1\r\nHost: h\r\n", &checked) == 0);
  const std::string head = "GET / HTTP/1.1\r\nHost: h\r\n\r\n";
  CHECK(find_head_end(head + "body\n\n", &checked) == head.size());
  for (size_t n = 0; n < head.size(); ++n) {
    size_t from_start = 0;
    CHECK(find_head_end(head.substr(0, n), &from_start) == 0);
  }
  for (const char* bare : {"GET / HTTP/1.1\n", "\n", "GET / HTTP/1.1\r\nHost: h\n\r\n"}) {
    size_t from_start = 0;
    CHECK_THROWS_AS(find_head_end(bare, &from_start), HttpError);
  }
  const std::string_view frame("\0\0\1\2", 4);  // a peer protocol frame
  size_t from_start = 0;
  CHECK_THROWS_AS(find_head_end(frame, &from_start), HttpError);
}

TEST_CASE("fields of a request") {
  RequestHead head;
  head.parse(
      "PUT /api/v1/kv/a%20b?x=1&y=2#frag HTTP/1.1\r\nHOST: h\r\ncontent-length: 12\r\n"
      "Expect: 100-Continue\r\nX-Empty:\r\n\r\n");
  CHECK(head.getMethod() == "PUT");
  CHECK(head.path() == "/api/v1/kv/a%20b");
  CHECK(head.query() == "x=1&y=2");
  CHECK(head.content_length() == 12);
  CHECK(head.expects_continue());
  CHECK(head.keep_alive());
  CHECK(head.has_body());
  CHECK(head.get("Host") == "h");
  CHECK(head.get("x-empty") == "");
  CHECK(!head.has("X-None"));
  // No state carries over to the next request.
  head.parse("GET http://other:80 HTTP/1.0\r\n\r\n");
  CHECK(head.getMethod() == "GET");
  CHECK(head.path() == "/");
  CHECK(head.query() == "");
  CHECK(!head.content_length());
  CHECK(!head.expects_continue());
  CHECK(!head.keep_alive());
  CHECK(!head.has("Host"));
}

TEST_CASE("connection handling by version") {
  RequestHead head;
  head.parse("GET / HTTP/1.1\r\nHost: h\r\nConnection: Close\r\n\r\n");
  CHECK(!head.keep_alive());
  head.parse("GET / HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n");
  CHECK(head.keep_alive());
  CHECK(!head.http_1_1());
  head.parse("GET / HTTP/1.0\r\nConnection: other\r\nExpect: 100-continue\r\n\r\n");
  CHECK(!head.keep_alive());
  CHECK(!head.expects_continue());
}

TEST_CASE("unknown methods are for the router to refuse") {
  RequestHead head;
  head.parse("get / HTTP/1.1\r\nHost: h\r\n\r\n");
  CHECK(head.getMethod() == "get");
}

TEST_CASE("fields that exceed Poco's limits are preserved") {
  for (const size_t bytes : {8186u, 8191u, 8192u, 8193u, 30'000u}) {
    check_preserved("X", std::string(bytes, 'v'));
  }
}

TEST_CASE("fields with long names are accepted, and not given to Poco") {
  check_preserved(std::string(kFieldNameBytesMax, 'n'), "v");
  for (const size_t bytes : {33u, 256u, 257u, 30'000u}) {
    RequestHead head;
    head.parse("GET / HTTP/1.1\r\n" + std::string(bytes, 'n') + ": v\r\nHost: h\r\n\r\n");
    CHECK(head.size() == 1);
    CHECK(field_of(head, "Host") == "h");
  }
}

TEST_CASE("values are not decoded, and lose only spaces and tabs") {
  for (const char* value :
       {"=?utf-8?B?YQ==?=", "a =?utf-8?Q?b=0D=0Ac?= d", "=?utf-8?", "=?", "=?a?b?", "", "a:b"}) {
    check_preserved("X", value);
  }
  for (int byte = 1; byte < 256; ++byte) {
    const std::string edge(1, static_cast<char>(byte));
    if (edge.find_first_of(" \t\r\n") == edge.npos) check_preserved("X", edge + "v" + edge);
  }
}

TEST_CASE("an encoded word cannot stand for a framing field") {
  CHECK(message_of("Content-Length: =?utf-8?Q?5?=\r\n") == "Content-Length is not a number");
  CHECK(message_of("Content-Length: 5\v\r\n") == "Content-Length is not a number");
  CHECK(message_of("Transfer-Encoding: =?utf-8?Q?chunked?=\r\n") ==
        "the only Transfer-Encoding supported is chunked");
}

TEST_CASE("long methods and targets are preserved") {
  RequestHead head;
  for (const size_t bytes : {32u, 33u, 16'000u}) {
    head.parse(std::string(bytes, 'M') + " /\x80\xff?=?a?b?c?= HTTP/1.0\r\n\r\n");
    CHECK(head.getMethod() == std::string(bytes, 'M'));
    CHECK(head.path() == "/\x80\xff");
    CHECK(head.query() == "=?a?b?c?=");
  }
  const std::string longest = "/" + std::string(16'384 - sizeof "G  HTTP/1.0", 'p');
  head.parse("G " + longest + " HTTP/1.0\r\n\r\n");
  CHECK(head.path() == longest);
  CHECK(refusal_of("G " + longest + "p HTTP/1.0\r\n\r\n") == 414);
}

TEST_CASE("repeated fields are judged by the new request line") {
  RequestHead head;
  const std::string chunked = "Host: h\r\nTransfer-Encoding: chunked\r\n\r\n";
  head.parse("PUT /a?x HTTP/1.1\r\n" + chunked);
  head.parse("POST /b HTTP/1.1\r\n" + chunked);
  CHECK(head.getMethod() == "POST");
  CHECK(head.path() == "/b");
  CHECK(head.query().empty());
  CHECK(head.chunked());
  CHECK_THROWS_AS(head.parse("PUT /a HTTP/1.0\r\n" + chunked), HttpError);
}

TEST_CASE("changed fields mean the same as on a new connection") {
  const auto outcome = [](RequestHead* head, const std::string& fields) {
    try {
      head->parse("PUT / HTTP/1.1\r\n" + fields + "\r\n\r\n");
    } catch (const HttpError& e) {
      return std::string(e.what());
    }
    std::string text = std::to_string(head->content_length().value_or(0));
    for (const auto& [name, value] : *head) text += "|" + name + "=" + value;
    return text;
  };
  std::vector<std::string> all{"Host: h", "Host: other", "Host: a b"};
  for (const char* rest :
       {"Content-Length: 1", "Content-Length:  22 ", "Content-Length: x", "Content-Length : 1",
        "Content-Length: 1\r\nContent-Length: 2", "X: 1", "X:", "X", "XY: 1", "x: 1", "X: a\rb",
        "X: =?utf-8?Q?a?=", "X: \va\f", "X: 2\r\n folded", "X: 1\r\nx: 2", "X: 1\r\nx: 3",
        "A-Name-That-Has-More-Than-32-Bytes: 1", "A-Name-That-Has-More-Than-32-Bytes: 2"})
    all.push_back(std::string("Host: h\r\n") + rest);
  for (const std::string& first : all) {
    for (const std::string& second : all) {
      RequestHead reused, fresh;
      const std::string expected = outcome(&reused, first);
      CHECK(outcome(&reused, second) == outcome(&fresh, second));
      CHECK(outcome(&reused, first) == expected);
    }
  }
}

TEST_CASE("a request has no field of an earlier one") {
  RequestHead head;
  const std::string start = "GET / HTTP/1.1\r\nHost: h\r\nAuthorization: ";
  for (const std::string& value : {std::string("a"), std::string(2000, 'b'), std::string("a")}) {
    head.parse(start + value + "\r\n\r\n");
    CHECK(head.get("Authorization") == value);
  }
  head.parse("GET / HTTP/1.0\r\n\r\n");
  CHECK(head.empty());
}

TEST_CASE("a head has at most 100 fields") {
  std::string fields;
  for (int i = 1; i < 100; ++i) fields += "X: v\r\n";
  CHECK(message_of(fields) == "");
  CHECK(message_of(fields + "X: v\r\n") == "more than 100 header fields");
}

TEST_CASE("the first repeated field is reported, unless a line is malformed") {
  const std::string fields = "Origin: a\r\nOrigin: b\r\nHost: h\r\n";
  CHECK(message_of(fields) == "header field Origin is given twice");
  CHECK(message_of(fields + "X\r\n") == "a header field has a malformed name");
}

TEST_CASE("empty framing fields are not absent fields") {
  CHECK(message_of("Content-Length:\r\n") == "Content-Length is not a number");
  CHECK(message_of("Expect:\r\n") == "the only expectation supported is 100-continue");
  CHECK(message_of("Transfer-Encoding:\r\n") == "the only Transfer-Encoding supported is chunked");
}

TEST_CASE("refusals") {
  CHECK(refusal_of("GET / HTTP/1.1\r\nHost: h\r\n\r\n") == 0);
  CHECK(refusal_of("GET / HTTP/1.1\r\n\r\n") == 400);
  CHECK(refusal_of("GET / HTTP/1.2\r\nHost: h\r\n\r\n") == 505);
  CHECK(refusal_of("GET / HTTP/1.1 x\r\nHost: h\r\n\r\n") == 400);
  CHECK(refusal_of("GET /\tx HTTP/1.1\r\nHost: h\r\n\r\n") == 400);
  CHECK(refusal_of("GET / HTTP/1.1\r\nHost: h\r\nContent-Length : 5\r\n\r\n") == 400);
  CHECK(refusal_of("GET / HTTP/1.1\r\nHost: h\r\nX: a\rb\r\n\r\n") == 400);
  CHECK(refusal_of("GET / HTTP/1.1\r\nHost: h\r\nOrigin: a\r\norigin: b\r\n\r\n") == 400);
  CHECK(refusal_of("GET / HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\nTransfer-Encoding: "
                   "chunked\r\n\r\n") == 400);
}

TEST_CASE("mutated heads are parsed or refused without a crash") {
  std::mt19937 random(11);
  const std::string valid =
      "PUT /api/v1/kv/key?prev=true HTTP/1.1\r\nHost: localhost\r\nContent-Type: text/plain\r\n"
      "Content-Length: 5\r\nIf-Match: \"12\"\r\n\r\n";
  RequestHead head;
  for (int i = 0; i < 20'000; ++i) {
    std::string text = valid;
    for (uint32_t n = 1 + random() % 4; n > 0; --n) {
      const size_t at = random() % text.size();
      if (random() % 2 == 0) {
        text[at] = static_cast<char>(random());
      } else {
        text.erase(at, 1 + random() % 3);
      }
    }
    size_t checked = 0;
    try {
      const size_t end = find_head_end(text, &checked);
      if (end != 0) head.parse(std::string_view(text).substr(0, end));
    } catch (const HttpError& e) {
      CHECK(e.http_status >= 400);
    }
  }
}

}  // namespace kvstore::net::request_head_test
