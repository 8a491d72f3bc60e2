// Translates the responses of a gRPC call into the response that the HTTP API would have given.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include <kvstore.pb.h>

#include "documents.hpp"
#include "request.hpp"
#include "session.hpp"

namespace kvstore::client {

// Thrown to end an exchange without a complete response.
struct ExchangeFailure {
  ExchangeEnd end;
  std::string message;
};

// Returns the response to a request that could not be translated.
HttpResponse invalid_request_response(const std::string& message);

// The methods throw ExchangeFailure.
class GrpcReply {
 public:
  // Borrows its arguments.  `wanted` is the cluster that the request names.
  GrpcReply(const HttpRequest& http, const GrpcRequest& request, ClusterPin* cluster,
            std::string_view wanted)
      : http_(http),
        request_(request),
        cluster_(cluster),
        wanted_(wanted),
        message_(request.new_response()) {}

  void add(std::string_view encoded_message);
  HttpResponse finish(const GrpcSession::Outcome& outcome);

 private:
  void start(const v1::ResponseHeader& header, int status);
  void add_chunk(const v1::Chunk& chunk);
  void add_item(const v1::Item& item);
  void add_events(const v1::WatchResponse& response);
  void add_error(const v1::Error& error);
  void write(std::string_view bytes);
  void write_line(const v1::Document& document);
  // Returns true if the caller wants plain bytes instead of JSON.
  bool is_raw() const { return http_.sink && request_.method() != "Export"; }

  const HttpRequest& http_;
  const GrpcRequest& request_;
  ClusterPin* const cluster_;
  const std::string_view wanted_;
  const std::unique_ptr<google::protobuf::Message> message_;  // the latest

  HttpResponse response_;  // the status is 0 before the first message
  uint64_t written_bytes_ = 0;
  uint64_t item_count_ = 0;
  v1::Item large_item_;         // the item whose value is arriving
  uint64_t missing_bytes_ = 0;  // of that value
};

}  // namespace kvstore::client
