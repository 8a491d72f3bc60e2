// Runs one watch, reconnecting as needed.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <kvstore/client/limits.hpp>
#include <kvstore/client/result.hpp>
#include <kvstore/client/watch.hpp>

#include "change_lines.hpp"
#include "http.hpp"

namespace kvstore::client {

class Watcher {
 public:
  // The options and the sink are borrowed.
  Watcher(Transport transport, std::vector<Endpoint> servers, const SharedState& shared,
          std::chrono::milliseconds timeout, const CallLimits& limits, const WatchOptions& options,
          const ChangeSink& sink);

  Result<WatchEnd> run();

 private:
  // These return true if the watch should continue.
  bool handle_text(std::string_view text);
  bool handle_exchange(const Exchange& exchange, const Endpoint& server);
  bool stop(Error error);
  Exchange connect(Connection& connection);
  std::string target() const;
  void alive();

  ConnectionList connections_;
  const CallLimits limits_;
  const WatchOptions& options_;
  const std::chrono::milliseconds timeout_;

  ChangeLines lines_;
  std::string server_;  // URL of the current server
  std::string notes_;   // failures since data was last received
  Deadline reconnect_deadline_;
  uint64_t opened_ = 0;
  bool received_data_ = false;  // data was received on this connection
  std::optional<Result<WatchEnd>> result_;
};

}  // namespace kvstore::client
