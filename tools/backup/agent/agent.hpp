// The backup agent, which `kvstore-client backup run` runs.  README.md describes its threads.
#pragma once

#include <chrono>
#include <functional>
#include <optional>
#include <semaphore>
#include <string>

#include <kvstore/client/client.hpp>

#include "backup/mounts.hpp"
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
  std::string token_dir = {};     // see keyspace_options()
  std::string replaces = {};      // the name of an ended backup, whose files this one takes over
  bool allows_plaintext = false;  // an encrypted cluster needs no key
  std::counting_semaphore<>* base_slots = nullptr;  // limits the concurrent bases of several agents
  bool all_keyspaces = false;                       // set by run_cluster_agent()
  // Those of `default`, if the status key is there instead of among the keys of this keyspace.
  std::optional<client::ClientOptions> home = {};
  std::string mount_point = mount_point_of(destination);  // at the start

  std::unique_ptr<Destination> open_destination() const {
    return Destination::open(destination, mount_point).value();
  }
};

// Waits until the given time.  Returns false at once if the agent must stop.
using AgentWait = std::function<bool(Clock::time_point until)>;
// Gets one line at a time, which may contain any text of a server.
using AgentLog = std::function<void(const std::string& line)>;

// The code of the error that another agent of this name writes to another destination.
inline constexpr const char* kBackedUpElsewhere = "backed_up_elsewhere";

// Like read_contents(), but a false "not found" cannot make the backup of `cluster` look new, for
// which an agent skips its checks.
Result<Contents> read_contents_of(Destination& destination, const std::string& cluster);
// Returns an error if the agent would store the values of an encrypted cluster without a key.
std::optional<client::Error> check_encryption(const AgentOptions& options, client::Client& client);
// For an agent without a key: returns an error if the backup is encrypted, or cannot be read.
Status check_unencrypted(Destination& destination, const Catalog& catalog);

// Runs until `wait` returns false, and then stores the remaining changes.  Returns early with an
// error that repeating cannot fix, such as a missing permission.  Other errors are logged.
std::optional<client::Error> run_agent(const AgentOptions& options, const AgentLog& log,
                                       const AgentWait& wait);
// Like run_agent(), but serves no metrics.
std::optional<client::Error> run_monitored_agent(const AgentOptions& options, Monitor& monitor,
                                                 const AgentWait& wait);
// Like run_agent(), for all keyspaces.  It returns early only if all of them have such an error.
// The result names those whose backup is incomplete at the end.
std::optional<client::Error> run_cluster_agent(const AgentOptions& options, const AgentLog& log,
                                               const AgentWait& wait);

}  // namespace kvstore::backup
