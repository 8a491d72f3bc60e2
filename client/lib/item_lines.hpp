// Incremental parser for a stream of items in newline-delimited JSON.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include <kvstore/client/result.hpp>
#include <kvstore/client/types.hpp>

namespace kvstore::client {

class ItemLines {
 public:
  explicit ItemLines(const ItemSink* sink) : sink_(sink) {}

  // Consumes `bytes` and delivers all complete items.  Returns false if the sink stopped the stream
  // or error() is set.
  bool feed(std::string_view bytes);

  // True once the end marker has been received.
  bool ended() const { return ended_; }
  bool more() const { return more_; }
  uint64_t revision() const { return revision_; }
  uint64_t count() const { return count_; }  // delivered
  const std::optional<Error>& error() const { return error_; }

 private:
  bool handle_line(const std::string& line);
  bool fail(const std::string& what);

  const ItemSink* sink_;
  std::string line_;  // the incomplete last line
  bool ended_ = false;
  bool more_ = false;
  uint64_t revision_ = 0;
  uint64_t count_ = 0;
  std::optional<Error> error_;
};

}  // namespace kvstore::client
