// A complete node. Opens the data directory with the given plugins, runs all threads, and stops
// them in order.
//
// Lifecycle: call start() and then stop() from the same thread. Call stop() even if start() failed.
// Concurrency: on_fatal may be called from any of the node's threads.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/status.hpp"
#include "node/requests.hpp"
#include "runtime/options.hpp"
#include "runtime/repair/node_repair.hpp"

namespace kvstore::node::runtime {

class Server {
 public:
  explicit Server(ProcessOptions options);
  ~Server();

  // Starts the node and begins serving clients. On failure, describes the problem. README.md
  // says which failures leave the directory unchanged.
  Status start();
  // Returns true if start() has failed while it copied the stores to other plugins.
  bool has_failed_conversion() const { return attempts_.has_failed_conversion; }
  // Stops the node and starts it again, to restore or repair it. Call it only after
  // on_restart_needed, on the thread of start().
  Status restart();
  void stop();
  // Applies a change of the master key, see KeyringFile::update(). Call it on the thread of
  // start(), after that has succeeded.
  Status update_keyring(const MasterKeys& master);
  // Replaces Options::history and ClusterOptions::membership. Call it after a successful start().
  void set_policies(const HistoryLimits& history, const MembershipPolicy& membership);
  // They may be changed at any time.
  LoadOptions* load_options() const { return options_.replica.load.get(); }
  // Runs a verb on the raft thread, without an access check. Call it after start() has succeeded.
  void control(ControlPtr control);
  // Returns a static string that names the current step of stop(). Thread-safe.
  const char* stop_step() const noexcept;

  // Returns the address of each API instance, by name. Valid after start().
  std::vector<std::pair<std::string, std::string>> api_addresses() const;
  std::string raft_address() const;

 private:
  struct Impl;
  ProcessOptions options_;  // for restart()
  RepairAttempts attempts_;
  std::unique_ptr<Impl> impl_;
};

}  // namespace kvstore::node::runtime
