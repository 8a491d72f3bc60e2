// Encodes etcd's RangeResponse piece by piece, directly from the engine's items.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include <kvstore/abi/api.h>

#include <google/protobuf/message.h>

namespace kvstore::grpc {

// A response consists of head(), the items, and append_tail().  The result equals the transport's
// encoding of the whole message.  [any-thread]
class RangeFormat {
 public:
  // Each piece of a value but the last must have a multiple of this size.
  static constexpr uint64_t kValueAlignment = 3;

  // `rest_bytes` is the size of all that follows.  Throws Status if the response is too large.
  virtual std::string head(const google::protobuf::Message& header, uint64_t rest_bytes) const = 0;
  // These two enclose item.value_bytes of value, and ignore item.value.  Only the first uses the
  // key.
  virtual void begin_item(const kvs_item& item, bool is_first, std::string* out) const = 0;
  virtual void end_item(const kvs_item& item, std::string* out) const = 0;
  virtual void append_value(std::string_view piece, std::string* out) const = 0;
  virtual uint64_t encoded_value_bytes(uint64_t value_bytes) const = 0;
  virtual void append_tail(bool has_items, bool more, uint64_t count, std::string* out) const = 0;

  // Encodes any response whose bytes fields will still be replaced.  `final_bytes` returns the size
  // that one will have.  Throws Status if the response is too large.
  using FinalBytes = std::function<uint64_t(std::string_view field)>;
  virtual std::string encode(std::unique_ptr<google::protobuf::Message> response,
                             const FinalBytes& final_bytes) const = 0;

 protected:
  ~RangeFormat() = default;
};

}  // namespace kvstore::grpc
