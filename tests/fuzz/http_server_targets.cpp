// The HTTP server's own parsing: heads, bodies, and a whole connection with its engine.
#include <chrono>
#include <map>
#include <memory>
#include <optional>

#include <kvstore/sdk/slice.hpp>
#include <kvstore/sdk/text/ascii.hpp>

#include <Poco/Net/SocketAddress.h>
#include <nlohmann/json.hpp>

#include "api/engine/fake_engine.hpp"
#include "net/body_decoder.hpp"
#include "net/connection.hpp"
#include "net/request_head.hpp"
#include "options.hpp"
#include "service.hpp"
#include "sockets.hpp"
#include "support/quiet_host.hpp"
#include "target.hpp"

namespace kvstore::fuzz {
namespace {

// ---- heads

// Finds the end of the head when the bytes arrive in chunks. Returns nullopt if it is rejected.
std::optional<size_t> find_end(Bytes bytes, size_t step) {
  size_t checked = 0;
  try {
    for (size_t n = std::min(step, bytes.size());; n = std::min(n + step, bytes.size())) {
      const size_t end = net::find_head_end(bytes.substr(0, n), &checked);
      if (end != 0 || n == bytes.size()) return end;
    }
  } catch (const net::HttpError& e) {
    KVS_ASSERT(e.http_status == 400);
    return std::nullopt;
  }
}

// Poco must not have changed, dropped or added anything.  Several lines of a field mean a list.
void check_preserved(const net::RequestHead& head, Bytes text) {
  KVS_ASSERT(text.starts_with(head.getMethod() + " " + head.getURI() + " " + head.getVersion()));
  std::map<std::string, std::string> sent, parsed;
  const auto add = [](auto* fields, Bytes name, Bytes value) {
    std::string& list = (*fields)[Poco::toLower(std::string(name))];
    list.append(list.empty() ? "" : ", ").append(value);
  };
  for (size_t at = text.find('\n') + 1; text[at] != '\r'; at = text.find('\n', at) + 1) {
    const Bytes line = text.substr(at, text.find('\r', at) - at);
    if (line.find(':') > net::kFieldNameBytesMax) continue;
    add(&sent, line.substr(0, line.find(':')), sdk::trim(line.substr(line.find(':') + 1)));
  }
  for (const auto& [name, value] : head) add(&parsed, name, value);
  KVS_ASSERT(sent == parsed);
}

// Returns the parsed head, or the error, as text.
std::string understood(net::RequestHead* head, Bytes text) {
  try {
    head->parse(text);
  } catch (const net::HttpError& e) {
    KVS_ASSERT(e.http_status >= 400 && *e.what() != '\0');
    return "refused: " + std::to_string(e.http_status) + e.what();
  }
  check_preserved(*head, text);
  KVS_ASSERT(!head->path().empty() && (head->path()[0] == '/' || head->path() == "*"));
  KVS_ASSERT(head->path().find_first_of(Bytes(" ?#\r\n\t\0", 7)) == Bytes::npos);
  KVS_ASSERT(head->query().find_first_of(Bytes(" #\r\n\t\0", 6)) == Bytes::npos);
  KVS_ASSERT(!(head->chunked() && head->content_length()));
  std::string out(head->path());
  out.append("?").append(head->query()).append(" ");
  out.append(head->getMethod());
  for (const bool flag : {head->chunked(), head->http_1_1(), head->keep_alive(),
                          head->expects_continue(), head->has_body()}) {
    out.push_back(flag ? '1' : '0');
  }
  out.append(std::to_string(head->content_length().value_or(~uint64_t{0})));
  return out.append(head->get("Content-Type", "none"));
}

// The first byte selects the chunk size. Pipelined heads are parsed with one reused object, whose
// leftover state must not affect the result.
void run_http_head(Bytes input) {
  const size_t step = 1 + take_choice(&input, 32);
  net::RequestHead reused;
  while (!input.empty()) {
    const auto end = find_end(input, input.size());
    const auto in_pieces = find_end(input, step);
    // A bare LF after the head is detected only if it has already arrived.
    KVS_ASSERT(end == in_pieces || !end);
    if (!end || *end == 0) return;
    net::RequestHead fresh;
    const std::string text = understood(&fresh, input.substr(0, *end));
    KVS_ASSERT(understood(&reused, input.substr(0, *end)) == text);
    input.remove_prefix(*end);
  }
}

void seed_http_head(Seeds* out) {
  out->push_back("\7GET /api/v1/kv/a%20b?raw=true&x=1#f HTTP/1.1\r\nHost: h\r\n\r\n");
  out->push_back(
      "\1PUT /api/v1/kv/k HTTP/1.1\r\nHost: h\r\nContent-Length: 12\r\nIf-Match: \"3\"\r\n"
      "Content-Type: application/json\r\nExpect: 100-continue\r\n\r\n"
      "GET / HTTP/1.0\r\nConnection: keep-alive\r\n\r\n");
  out->push_back("\2POST http://h:1/x HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n");
  out->push_back(
      "\4PUT / HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\nX: a\r\nx: b\r\n\r\n"
      "PUT / HTTP/1.1\r\nHost: h\r\nContent-Length: 22\r\nX: a\r\nx: b\r\n\r\n");
  out->push_back("\2OPTIONS * HTTP/1.1\r\nHost: h\r\nConnection: close\r\nX-Y:\r\n\r\n");
  out->push_back("\3" + std::string(32, 'M') + " / HTTP/1.0\r\n" + std::string(256, 'n') +
                 ": \xff\r\nX: =?utf-8?Q?a?=\r\nY: \va\f\r\nX: b\r\n\r\n");
}

// ---- bodies

struct Body {
  bool complete = false;
  int status = 0;  // status of a rejection
  std::string bytes;
};

// The input arrives in pieces of `cut` bytes, and at most `step` bytes are decoded at a time.
Body read_body(Bytes input, const net::RequestHead& head, size_t cut, size_t step) {
  Body out;
  net::BodyDecoder decoder(head);
  std::string arrived;
  try {
    while (!decoder.at_end()) {
      Bytes rest = arrived;
      const size_t size = out.bytes.size();
      decoder.decode(&rest, step, &out.bytes);
      KVS_ASSERT(out.bytes.size() <= size + step);
      const bool moved = rest.size() != arrived.size();
      arrived = std::string(rest);
      if (moved || decoder.at_end()) continue;
      if (input.empty()) return out;
      arrived.append(input.substr(0, cut));
      input.remove_prefix(std::min(cut, input.size()));
    }
    out.complete = true;
  } catch (const net::HttpError& e) {
    out.status = e.http_status;
  }
  return out;
}

// First byte: framing; second: how much is read at a time.
void run_http_body(Bytes input) {
  const bool chunked = take_choice(&input, 4) != 0;
  const size_t step = 1 + take_choice(&input, 64);
  net::RequestHead head;
  const std::string framing =
      chunked ? "Transfer-Encoding: chunked" : "Content-Length: " + std::to_string(step * 8);
  head.parse("PUT /k HTTP/1.1\r\nHost: h\r\n" + framing + "\r\n\r\n");
  const Body one = read_body(input, head, input.size() + 1, step);
  const Body two = read_body(input, head, step, 4096);
  KVS_ASSERT(one.complete == two.complete && one.status == two.status);
  if (one.complete) KVS_ASSERT(one.bytes == two.bytes);
  KVS_ASSERT(one.bytes.size() <= input.size());
  KVS_ASSERT(one.status == 0 || one.status == 400);
}

void seed_http_body(Seeds* out) {
  out->push_back(std::string("\0\4", 2) + std::string(60, 'x'));
  out->push_back(
      "\1\4"
      "5\r\nhello\r\n0\r\n\r\n");
  out->push_back(
      "\1\1"
      "a;ext=1\r\n0123456789\r\n001 \r\nx\r\n0\r\nTrailer: t\r\n\r\nGET");
  out->push_back(
      "\1\x20"
      "FFFFFFFFFFFFFFFF\r\nx");
}

// ---- a whole connection

// Consumes one response from `stream`. Returns true if it is complete and well formed.
bool take_answer(Bytes* stream) {
  if (!stream->starts_with("HTTP/1.1 ")) return false;
  const size_t end = stream->find("\r\n\r\n");
  if (end == Bytes::npos) return false;
  const Bytes head = stream->substr(0, end + 2);
  stream->remove_prefix(end + 4);
  if (head.starts_with("HTTP/1.1 100 ")) return true;
  constexpr Bytes kLength = "\r\nContent-Length: ";
  const size_t at = head.find(kLength);
  if (at == Bytes::npos) {  // chunked, 304, or up to the end of the connection
    *stream = stream->substr(std::min(stream->find("HTTP/1.1 "), stream->size()));
    return true;
  }
  const size_t length = std::strtoull(head.data() + at + kLength.size(), nullptr, 10);
  // The response to a HEAD has a length and no body.
  if (length <= stream->size() && !stream->starts_with("HTTP/1.1 ")) stream->remove_prefix(length);
  return true;
}

// The plugin without its listener: one connection gets the input, then a half-close. The connection
// ends, every response is well formed, and no engine handle stays open.
void run_http_connection(Bytes input) {
  static const TcpPairs pairs;
  static const http::Config config =
      http::parse_config(sdk::slice(Bytes(R"({"work_threads": 1})")));
  check::FakeEngine fake;
  fake.put("k", "value");
  std::string answers;
  {
    const api::Setup setup{sdk::Host(test::quiet_host()),
                           sdk::Engine(fake.table()),
                           "fuzz",
                           "node-x",
                           {{"0.0.0.0", 0}}};
    http::Service service(setup, config);
    net::Clients clients(&service.connections);
    net::ServerLoop home(&service, &clients, "fuzz", 0);
    const auto [server, client] = pairs.make();
    home.loop.add(
        std::make_shared<net::Connection>(&home, net::Socket(server), Poco::Net::SocketAddress()));
    home.loop.start();
    send_all(client, input);
    ::shutdown(client, SHUT_WR);
    char buffer[4096];
    for (ssize_t n; (n = ::recv(client, buffer, sizeof buffer, 0)) > 0;) {
      answers.append(buffer, static_cast<size_t>(n));
    }
    close_at_once(client);
    home.loop.begin_stop(std::chrono::seconds(1));
    home.loop.join();
    fake.drain();
  }
  for (Bytes rest = answers; !rest.empty();) KVS_ASSERT(take_answer(&rest));
  KVS_ASSERT(fake.open_readers() == 0 && fake.open_uploads() == 0);
  KVS_ASSERT(fake.violations().empty());
}

void seed_http_connection(Seeds* out) {
  const std::string host = " HTTP/1.1\r\nHost: h\r\n";
  out->push_back("PUT /api/v1/kv/k" + host + "Content-Length: 1\r\n\r\nvGET /api/v1/kv/k?raw=1" +
                 host + "\r\n");
  out->push_back("PUT /api/v1/kv/j" + host +
                 "Content-Type: application/json\r\nContent-Length: 17\r\n\r\n{\"value\":\"QUJD\"}"
                 "GET /api/v1/kv?prefix=&limit=1" +
                 host + "\r\n");
  out->push_back("DELETE /api/v1/kv/k" + host + "If-Match: \"2\"\r\n\r\nHEAD /livez" + host +
                 "\r\n");
  out->push_back(
      "POST /api/v1/cluster/nodes" + host +
      "Content-Length: 49\r\n\r\n{\"node_id\": \"node2\", \"address\": \"127.0.0.1:7002\"}");
  out->push_back("PUT /api/v1/kv/c" + host +
                 "Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\nGET /metrics" + host +
                 "\r\n");
  out->push_back("GET /api/v1/kv" + host + "Accept: application/x-ndjson\r\n\r\nGET /health" +
                 host + "Connection: close\r\n\r\n");
  out->push_back("DELETE /api/v1/cluster/nodes/n2?force=true" + host +
                 "\r\nPOST /api/v1/cluster/leader" + host +
                 "Content-Length: 16\r\n\r\n{\"node_id\": \"a\"}");
}

constexpr Target kHttpServerTargets[] = {
    {"http_head", run_http_head, seed_http_head},
    {"http_body", run_http_body, seed_http_body, 4'000},
    {"http_connection", run_http_connection, seed_http_connection, 500},
};

}  // namespace

std::span<const Target> http_server_targets() {
  return kHttpServerTargets;
}

}  // namespace kvstore::fuzz
