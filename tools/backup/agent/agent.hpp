// The backup agent, which `kvstore-client backup run` runs.  README.md describes its threads.
#pragma once

#include <chrono>
#include <functional>
#include <optional>
#include <semaphore>
#include <string>

#include <kvstore/client/client.hpp>

#include "backup/retention.hpp"
#include "seal/cipher.hpp"

namespace kvstore::backup {

using Clock = std::chrono::steady_clock;

class Monitor;

struct AgentOptions {
  client::ClientOptions client;
  std::string destination;  // must be valid for Destination::open()
  std::string name;         // of the agents with one name, only one is active
  seal::KeyPtr key;         // may be null
  std::optional<Retention> retention;
  std::string metrics_address;  // empty: none
  std::chrono::milliseconds base_interval{}, base_interval_min{}, changes_interval{};
  std::string token_dir = {};  // see keyspace_options()
  std::string replaces = {};   // the name of an ended backup, whose files this one takes over
  std::counting_semaphore<>* base_slots = nullptr;  // limits the concurrent bases of several agents
  bool all_keyspaces = false;                       // set by run_cluster_agent()
};

// Waits until the given time.  Returns false at once if the agent must stop.
using AgentWait = std::function<bool(Clock::time_point until)>;
// Gets one line at a time, which may contain any text of a server.
using AgentLog = std::function<void(const std::string& line)>;

// For an agent without a key: returns an error if the backup is encrypted, or cannot be read.
Status check_unencrypted(Destination& destination, const Catalog& catalog);

// Runs until `wait` returns false, and then stores the remaining changes.  Returns early with an
// error that repeating cannot fix, such as a missing permission.  Other errors are logged.
std::optional<client::Error> run_agent(const AgentOptions& options, const AgentLog& log,
                                       const AgentWait& wait);
// Like run_agent(), but serves no metrics.
std::optional<client::Error> run_monitored_agent(const AgentOptions& options, Monitor& monitor,
                                                 const AgentWait& wait);
// Like run_agent(), for all keyspaces.  An error in one of them does not end it.  The result names
// those whose backup is incomplete at the end.
std::optional<client::Error> run_cluster_agent(const AgentOptions& options, const AgentLog& log,
                                               const AgentWait& wait);

}  // namespace kvstore::backup
