// Produces the response to a Range in key order, in pieces of any size.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "etcd/range.hpp"
#include "rpc/range_format.hpp"

namespace kvstore::grpc::etcd {

// The response's length precedes it.  If the first piece is not the only one, a scan without values
// therefore measures the rest.  [work pool]
class RangeEncoder {
 public:
  // Borrows all arguments.
  RangeEncoder(Call& call, const pb::RangeRequest& request, const RangeFormat& format);

  // Returns the next bytes that follow the format's head: about `bytes`, and rarely twice as many.
  // All readers must have the same revision.  After an exception, the call can be repeated.
  std::string next(const Reader& reader, uint64_t bytes);
  // Returns the size of the pieces that remain after next().
  uint64_t rest_bytes() const { return rest_bytes_; }

 private:
  struct Position {
    std::optional<sdk::KeyRange> rest;  // absent at the end of the range
    uint64_t keys = 0;                  // before `rest`, including those that the filters exclude
    uint64_t items = 0;
    std::string key{};                     // of the last item
    std::optional<kvs_item> unfinished{};  // that item, without slices, if its value is incomplete
    uint64_t value_offset = 0;
  };

  bool has_items(const Position& at) const { return at.rest && at.items < limit_; }
  template <typename Take>
  void scan(const Reader& reader, bool keys_only, uint64_t limit, Position* at, Take take) const;
  void append_items(const Reader& reader, uint64_t bytes, Position* at, std::string* out) const;
  void append_value(const Reader& reader, uint64_t bytes, Position* at, std::string* out) const;
  uint64_t measure_items(const Reader& reader, Position* at) const;
  std::string tail(const Reader& reader, Position at) const;

  Call& call_;
  const pb::RangeRequest& request_;
  const RangeFormat& format_;
  const uint64_t limit_;
  Position position_;
  std::optional<std::string> tail_;  // known after the first piece
  uint64_t rest_bytes_ = 0;
};

}  // namespace kvstore::grpc::etcd
