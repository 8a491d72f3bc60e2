// Clients that continuously send requests to any node and record the results.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "sim/checker.hpp"
#include "sim/plan.hpp"
#include "support/history/linearizability.hpp"

namespace kvstore::sim {

// Each client does one operation at a time: put, get, list, delete, compare-and-set by version,
// transaction over two keys, put of a value that is uploaded in parts.
//
// Many writes carry a request id: then an attempt of unknown outcome is repeated, on any node, and
// all attempts are one operation.  Sometimes a finished one is sent once more, or its id is used
// for another request: neither may have an effect.
class Clients {
 public:
  Clients(SimCluster* cluster, Checker* checker, const Plan& plan);

  // Starts the clients, which run until finish().
  void start();
  // Stops starting new operations.
  void finish() { finishing_ = true; }
  bool idle() const { return open_ == 0; }

  // Reads every key on `node`, as an additional client.
  void read_all(size_t node);

  const history::History& history() const { return history_; }
  uint64_t acknowledged() const { return acknowledged_; }
  uint64_t unknown() const { return unknown_; }
  uint64_t refused_for_space() const { return refused_for_space_; }
  uint64_t refused_for_size() const { return refused_for_size_; }
  // Counts of writes that got a replayed response, and of writes resent on purpose.
  uint64_t replayed() const { return replayed_; }
  uint64_t sent_again() const { return sent_again_; }
  // Writes that were refused because the response to an earlier attempt may have been dropped.
  uint64_t too_old() const { return too_old_; }

  // Called whenever an operation completes.
  std::function<void(const history::Operation&)> on_end;

 private:
  struct Call {
    size_t client = 0;
    size_t node = 0;
    history::Operation op;
    uint64_t floor = 0;  // the revision that was acknowledged when it began
    kv::Txn txn;         // writes only
    std::string upload;  // if not empty, the value to upload first
    int attempts = 0;
    bool maybe = false;  // an attempt may have taken effect
    bool ended = false;
  };
  using CallPtr = std::shared_ptr<Call>;
  struct Client {
    uint64_t number = 0;  // changes after an unknown outcome
    size_t home = 0;      // the node it prefers
  };

  void next_operation(size_t client);
  void begin(size_t client, size_t node);
  void think(size_t client);
  std::string draw_key();
  std::string fresh_value();
  uint64_t draw_version(const std::string& key);

  void read(const CallPtr& call, std::vector<std::string> keys, bool list);
  void take_read(const CallPtr& call, const std::vector<std::string>& keys, bool list,
                 const node::ReadOutcome& outcome);
  void compare_and_set(const CallPtr& call);
  void transact(const CallPtr& call);
  void upload(const CallPtr& call);
  using Done = std::function<void(node::ProposalOutcome&)>;
  void propose(const CallPtr& call, const kv::Command& command, Done done);
  void write(const CallPtr& call, kv::Txn txn);
  void attempt(const CallPtr& call);
  void attempt_failed(const CallPtr& call, bool maybe);
  void take_write(const CallPtr& call, node::ProposalOutcome& outcome);
  void take_result(const CallPtr& call, const kv::CommandResult& result);
  void send_again(const CallPtr& call, const kv::CommandResult& first);
  void misuse_id(const CallPtr& call);
  void end(const CallPtr& call, history::Outcome outcome);
  node::Completion<node::ProposalOutcome> once(const CallPtr& call, uint64_t deadline_ms,
                                               Done done);
  void check_in_time(const Call& call, uint64_t deadline_ms);

  SimCluster* cluster_;
  Checker* checker_;
  std::vector<Client> clients_;
  uint64_t pause_us_;
  uint64_t value_bytes_max_;
  bool tell_revisions_;  // send revisions with request ids
  uint64_t last_client_ = 0;
  uint64_t last_value_ = 0;
  uint64_t last_request_ = 0;
  size_t open_ = 0;
  bool finishing_ = false;
  uint64_t acknowledged_ = 0;
  uint64_t unknown_ = 0;
  uint64_t refused_for_space_ = 0;
  uint64_t refused_for_size_ = 0;
  uint64_t replayed_ = 0;
  uint64_t sent_again_ = 0;
  uint64_t too_old_ = 0;
  history::History history_;
  std::map<std::string, uint64_t> last_version_;  // newest seen by any client, by key
};

}  // namespace kvstore::sim
