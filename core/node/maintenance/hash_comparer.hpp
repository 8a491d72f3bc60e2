// Compares the states of all members at the same log index.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "node/context.hpp"
#include "node/maintenance/state_hashes.hpp"
#include "node/requests/forwarder.hpp"
#include "node/requests/proposer.hpp"

namespace kvstore::node {

class HashComparer {
 public:
  HashComparer(Context& ctx, Proposer& proposer, Forwarder& forwarder)
      : ctx_(ctx), proposer_(proposer), forwarder_(forwarder) {}

  // The verb admin.hash, and the verb with which it asks each member.
  void compare(ControlPtr control);
  void hash_at(ControlPtr control);

  void on_state_hash(const kv::StateHash& hash) { hashes_.add(hash); }
  void on_hash_failed(uint64_t index) { hashes_.skip_to(index); }
  void expire(uint64_t now_ms) { hashes_.expire(now_ms); }
  // Stops waiting for hashes, so that a comparison does not delay a shutdown.
  void cancel_waits(const std::string& message);
  void fail_all(Code code, const std::string& message);

 private:
  // The responses collected so far. The last response completes the request.
  struct Comparison {
    ControlPtr control;
    raft::LogId at;
    size_t outstanding = 0;
    std::map<std::string, ControlOutcome> answers;  // by name
  };

  void ask_members(const ProposalOutcome& checkpoint);
  void finish_comparison(Comparison* comparison);

  Context& ctx_;
  Proposer& proposer_;
  Forwarder& forwarder_;

  StateHashes hashes_;
  std::shared_ptr<Comparison> comparison_;
};

}  // namespace kvstore::node
