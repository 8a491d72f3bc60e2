// Requests that wait for a leader to be known, and forwarded requests that wait for a response.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <variant>
#include <vector>

#include "node/requests.hpp"
#include "raft/types.hpp"
#include "wire/peer_codec.hpp"

namespace kvstore::node {

class ForwardTable {
 public:
  using Request = std::variant<ProposalPtr, ControlPtr>;

  // Request numbers continue from `last_number`. It should differ after every restart, so that a
  // late response to an earlier process does not match a new request.
  explicit ForwardTable(uint64_t last_number) : last_number_(last_number) {}
  ~ForwardTable();

  // Holds the request until a leader accepts it or its deadline passes.
  void wait_for_leader(Request request) { waiting_.push_back(std::move(request)); }
  std::vector<Request> take_waiting() { return std::exchange(waiting_, {}); }
  bool has_waiting() const { return !waiting_.empty(); }
  // Number of waiting and sent requests.
  size_t size() const { return waiting_.size() + sent_.size(); }

  // Returns the number for the next request; pass it to add_sent().
  uint64_t next_number() { return ++last_number_; }
  void add_sent(uint64_t number, raft::NodeId leader, Request request);
  // Removes and returns a request that could not be sent.
  Request take_back(uint64_t number);

  // Completes the request. A response from any node but the recipient is dropped. NOT_LEADER and
  // BUSY mean that nothing was proposed; after NOT_LEADER the request waits for the next leader.
  void on_response(raft::NodeId from, wire::ForwardResponse response);
  void on_response(raft::NodeId from, wire::ControlResponse response);

  // Selects control requests whose outcome is known without the recipient's response.
  using Settled = std::function<bool(raft::NodeId sent_to, const Control& control)>;
  std::vector<ControlPtr> take_settled(const Settled& settled);

  // Fails the requests sent to `leader`: the session has ended, so no response will arrive.
  void on_disconnected(raft::NodeId leader);
  // Fails requests that are past their deadline. Those not yet sent fail with `why`.
  void expire(uint64_t now_ms, const Status& why);
  void fail_all(Code code, const char* message);

 private:
  struct Sent {
    raft::NodeId leader;
    Request request;
  };
  // Removes and returns request `number` if it has this type and was sent to `from`; otherwise
  // null.
  template <typename Ptr>
  Ptr take_answered(raft::NodeId from, uint64_t number);

  std::vector<Request> waiting_;
  std::map<uint64_t, Sent> sent_;
  uint64_t last_number_;
};

// Fails a request that definitely had no effect.
void refuse(ForwardTable::Request request, Code code, const std::string& message);
uint64_t deadline_of(const ForwardTable::Request& request);

}  // namespace kvstore::node
