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

#include "caller.hpp"
#include "change_lines.hpp"
#include "http.hpp"

namespace kvstore::client {

class Watcher {
 public:
  // The options and the sink are borrowed.
  Watcher(const std::vector<Endpoint>& servers, const SharedState& shared,
          const ClientOptions& client, const CallLimits& limits, const WatchOptions& options,
          const ChangeSink& sink);

  // `first` is a connection to the first server, or null.
  Result<WatchEnd> run(std::shared_ptr<Connection> first);

 private:
  // These return true if the watch should continue.
  bool handle_text(std::string_view text);
  bool handle_exchange(const Exchange& exchange, const Endpoint& server);
  bool stop(Error error);
  Exchange connect(Connection& connection);
  std::string target() const;
  void alive();
  bool keeps_up(uint64_t before);
  void set_connected(bool is_connected);

  const SharedState shared_;
  Caller checker_;  // reads the cluster's revision
  ConnectionList connections_;
  const CallLimits limits_;
  const WatchOptions& options_;
  const std::chrono::milliseconds timeout_;
  const bool asks_for_heartbeats_;  // gRPC has no such parameter
  const std::chrono::milliseconds heartbeat_;

  ChangeLines lines_;
  std::string server_;  // URL of the current server
  std::string notes_;   // failures since data was last received
  Deadline reconnect_deadline_;
  Deadline checked_at_;  // the last progress, or the last comparison with the cluster
  std::optional<Deadline> refused_since_;
  uint64_t awaited_ = 0;    // the cluster's revision at that comparison
  bool is_behind_ = false;  // this connection has not reached it
  bool is_connected_ = true;
  uint64_t opened_ = 0;
  uint64_t moves_ = 0;          // ClusterPin::moves() when this connection began
  bool received_data_ = false;  // data was received on this connection
  std::optional<Result<WatchEnd>> result_;
};

}  // namespace kvstore::client
