// A plain HTTP client over one socket: sends exactly the bytes it is given.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

namespace kvstore::api_http_test {

struct Answer {
  int status = 0;                              // 0: the connection ended before a response
  std::map<std::string, std::string> headers;  // names in lower case
  std::string body;
  bool complete = false;  // the body has the announced length

  std::string header(const std::string& name) const {
    const auto found = headers.find(name);
    return found == headers.end() ? std::string() : found->second;
  }
};

class HttpClient {
 public:
  explicit HttpClient(uint16_t port);
  ~HttpClient();
  HttpClient(const HttpClient&) = delete;
  HttpClient& operator=(const HttpClient&) = delete;

  bool send(std::string_view bytes);  // false when the server closed
  // Waits until a response begins, without consuming it. False when the server closed.
  bool wait_for_response() { return !buffer_.empty() || fill(); }
  // head_only: the response to a HEAD request.
  Answer receive(bool head_only = false);
  // receive_head() reads only the head of a streamed response. receive_until() then reads the body
  // until it ends with `end` or the connection closes, and returns what it read.
  Answer receive_head();
  std::string receive_until(std::string_view end);
  // Everything up to the end of the response.
  std::string receive_rest();
  // Sends a whole request, Host and Content-Length added, and receives the response. headers: each
  // "Name: value\r\n".
  Answer request(std::string_view method, std::string_view target, std::string_view body = {},
                 std::string_view headers = {});
  // Sends the bytes and receives the response.
  Answer exchange(std::string_view text, bool head_only = false);
  // True when the server has closed and nothing more comes.
  bool closed();
  void close();
  void shut_sending();
  // Resets the connection, like a client that crashed.
  void reset();

 private:
  bool fill();
  bool next_chunk(std::string* out);

  int fd_;
  std::string buffer_;
};

std::string request_text(std::string_view method, std::string_view target, std::string_view body,
                         std::string_view headers);

// Sends one request on a new connection. Connects only when the request is ready, because the
// server closes idle connections.
Answer fetch(uint16_t port, std::string_view method, std::string_view target,
             std::string_view body = {}, std::string_view headers = {});

}  // namespace kvstore::api_http_test
