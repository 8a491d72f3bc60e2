// Writes the HTTP/1.1 responses of one connection.
#pragma once

#include <string>
#include <string_view>

#include "rpc/memory_charge.hpp"
#include "server/session.hpp"

namespace kvstore::grpc::gateway {

struct Reply {
  int status = 200;
  std::string body{};
  std::string_view content_type = "application/json";  // static
};

// The properties of a response that depend on its request.
struct Framing {
  bool http_1_1 = true;
  bool keep_alive = false;
  bool head_only = false;
  std::string fields;  // each "Name: value\r\n"
};

std::string_view reason_phrase(int status);

// Buffers output, counts it against the memory limit, and wakes the connection.
class ResponseWriter {
 public:
  explicit ResponseWriter(const SessionContext& session)
      : session_(session), charge_(session.context) {}

  void write_continue();
  void write(const Reply& reply);
  // Begins or continues a stream.  A line is one chunk, because some clients parse chunk by chunk.
  void write_line(std::string_view line);
  void end_stream();
  bool is_streaming() const { return is_streaming_; }

  bool is_empty() const { return buffer_.empty(); }
  bool is_full() const;
  std::string take();

  Framing framing;

 private:
  void append_head(const Reply& reply);
  void on_written();

  const SessionContext& session_;
  MemoryCharge charge_;
  std::string buffer_;
  bool is_streaming_ = false;
};

}  // namespace kvstore::grpc::gateway
