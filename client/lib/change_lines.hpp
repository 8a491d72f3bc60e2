// Incremental parser for watch streams.  Delivers each change exactly once and in order, even
// across reconnects.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include <kvstore/client/result.hpp>
#include <kvstore/client/watch.hpp>

#include "json.hpp"

namespace kvstore::client {

class ChangeLines {
 public:
  // The sink is borrowed; on_progress may be empty.
  ChangeLines(uint64_t from_revision, const ChangeSink* sink,
              std::function<void(uint64_t)> on_progress)
      : sink_(sink), on_progress_(std::move(on_progress)), next_(from_revision) {}

  // Prepares for a new connection that starts at revision next().  Changes from that revision that
  // were already delivered will be skipped.
  void reconnect();

  // Consumes `bytes` and delivers all complete changes.  Returns false if the sink stopped the
  // watch or error() is set.
  bool feed(std::string_view bytes);

  // The first revision that has not been fully delivered, or 0 if not yet known.
  uint64_t next() const { return next_; }
  // True if the input so far ends with a report of progress.
  bool is_idle() const { return rest_.empty() && is_after_progress_; }
  const std::optional<Error>& error() const { return error_; }
  // The server's reason for ending the last connection, if it gave one.
  const std::string& end_reason() const { return end_reason_; }

 private:
  bool handle_line(std::string line);
  bool handle_change(const Json& line, std::string value);
  bool handle_progress(uint64_t revision);
  bool handle_end(const Json& line);
  bool fail(const char* what);

  const ChangeSink* sink_;
  const std::function<void(uint64_t)> on_progress_;
  uint64_t next_;
  uint64_t partial_ = 0;  // changes of next_ that were delivered
  uint64_t skip_ = 0;     // of those, how many this connection will repeat
  std::string rest_;      // the incomplete last line
  std::string end_reason_;
  bool is_after_progress_ = false;
  std::optional<Error> error_;
};

}  // namespace kvstore::client
