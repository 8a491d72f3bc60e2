// The state of a connection's current request.
#pragma once

#include <cstdint>
#include <string>

#include "net/body_decoder.hpp"
#include "net/buffered_socket.hpp"
#include "net/request_head.hpp"
#include "options.hpp"
#include "server/response_text.hpp"
#include "service.hpp"

namespace kvstore::http {

struct Call {
  // Borrows both arguments.
  Call(const net::RequestHead& request_head, std::string_view remote_address);

  // Reads the body into `text`, up to the route's limit. Returns false if more input is needed.
  // Throws ApiError.
  bool collect_body(net::BufferedSocket* socket);
  // Appends at most `max` bytes of the body. Throws ApiError.
  void read_body(net::BufferedSocket* socket, size_t max, std::string* out);

  // Sets `context`. `may_keep_alive` is true if the connection may be reused.
  void describe_response(const Config& config, bool may_keep_alive);

  const net::RequestHead& head;
  Request request;
  Service::Admission admission;
  net::BodyDecoder body;
  std::string text;          // the body, for the handler
  bool continue_owed;        // the client is waiting for "100 Continue"
  bool body_wanted = false;  // the handler is waiting for more of the body
  bool may_write = false;    // not a read, and the handler has the whole body
  ResponseContext context;
  int status = 0;  // response status; 0: unknown or already counted
  std::string error_code;

 private:
  void check_body_length() const;
};

}  // namespace kvstore::http
