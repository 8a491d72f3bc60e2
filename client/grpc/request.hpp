// Translates the library's requests into calls of the gRPC service.
#pragma once

#include <memory>
#include <string>

#include <google/protobuf/message.h>

#include "http.hpp"

namespace kvstore::client {

// The size of the pieces in which a value is sent.
inline constexpr uint64_t kUploadPieceBytes = 1 << 20;

class GrpcRequest {
 public:
  // Borrows the body of `request`.  Throws std::invalid_argument for an invalid JSON body.
  GrpcRequest(const HttpRequest& request, const std::string& cluster_id);

  const std::string& method() const { return method_->name(); }
  const google::protobuf::Message& message() const { return *message_; }
  std::unique_ptr<google::protobuf::Message> new_response() const;

  // Encodes the next message.  Returns false if the value cannot be read.
  bool next(std::string* out);
  // Returns true if next() has returned the last message.
  bool is_complete() const { return value_ == nullptr || offset_ == value_->bytes; }

 private:
  const google::protobuf::MethodDescriptor* method_;
  std::unique_ptr<google::protobuf::Message> message_;
  const ValueSource* value_ = nullptr;  // of a put
  uint64_t offset_ = 0;
};

}  // namespace kvstore::client
