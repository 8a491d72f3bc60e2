// The thread that owns the Node: an Asio loop with periodic ticks and an inbox.
//
// Lifecycle: start() attaches the Node; stop() joins the thread. Work posted before start() waits.
// Work posted after stop() is dropped, and requests fail with CLOSED.
// Concurrency: any thread may post. A post wakes the loop only if the inbox was empty. The loop
// runs the whole inbox and then flushes the Node once; this is a round. Rounds never overlap.
// The label [raft-thread] means "inside a round", on whichever thread runs it.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "node/node.hpp"
#include "node/ports.hpp"

namespace kvstore::node::runtime {

struct IncomingMessage {
  raft::NodeId from;
  SharedBytes payload;
};

class RaftThread : public Executor {
 public:
  explicit RaftThread(uint64_t tick_ms);
  ~RaftThread() override;

  // `after_flush` runs on the thread after each round, e.g. to publish metrics.
  void start(Node* node, std::function<void()> after_flush);
  void stop();

  void post(std::function<void()> work) override;
  // Like post(), but if no round is running, runs one on the calling thread. This saves a wake-up.
  // Only the host's own threads may call it, holding no lock, and never from inside a round.
  void dispatch(std::function<void()> work);
  void post_messages(std::vector<IncomingMessage> messages);
  // If `more` is set, waking the thread is deferred to end_calls(). Other events may wake it
  // earlier.
  void submit(ProposalPtr proposal, bool more = false);
  void read(ReadPtr read, bool more = false);
  void control(ControlPtr control, bool more = false);
  void end_calls();

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace kvstore::node::runtime
