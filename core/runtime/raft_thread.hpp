// The thread that owns the Node: an inbox, and a RaftLoop, which other replicas may share.
//
// Lifecycle: start() attaches the Node; stop() waits for its last round. Work posted before start()
// waits. Work posted after stop() is dropped, and requests fail with CLOSED. Concurrency: any
// thread may post. A post wakes the loop only if the inbox was empty. The loop runs the whole inbox
// and then flushes the Node once; this is a round. Rounds never overlap. The label [raft-thread]
// means "inside a round", on whichever thread runs it.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "node/node.hpp"
#include "node/ports.hpp"
#include "runtime/raft_loop.hpp"

namespace kvstore::node::runtime {

struct IncomingMessage {
  raft::NodeId from;
  SharedBytes payload;
};

class RaftThread : public Executor {
 public:
  // Without `shared`, it has a loop of its own.  `shared` must outlive this object.
  explicit RaftThread(uint64_t tick_ms, RaftLoop* shared = nullptr);
  ~RaftThread() override;

  // `after_flush` runs on the thread after each round, e.g. to publish metrics.  Rounds inherit
  // the caller's LogScope.
  void start(Node* node, std::function<void()> after_flush);
  void stop();

  void post(std::function<void()> work) override;
  // post_lazily() and run_calls().
  void dispatch(std::function<void()> work);
  // Like post(), but the work waits for a round that has another reason, such as the next tick.
  void post_lazily(std::function<void()> work);
  // If `more` is set, waking the thread is deferred to end_calls(). Other events may wake it
  // earlier.
  void post_messages(std::vector<IncomingMessage> messages, bool more = false);
  void submit(ProposalPtr proposal, bool more = false);
  void read(ReadPtr read, bool more = false);
  void control(ControlPtr control, bool more = false);
  void end_calls();
  // Like end_calls(), but if no round is running, runs one on the calling thread. This saves a
  // wake-up.  The thread must hold no lock.
  void run_calls();

 private:
  struct Impl;
  const std::unique_ptr<RaftLoop> own_loop_;
  const std::shared_ptr<Impl> impl_;  // the loop may hold it a little longer
};

}  // namespace kvstore::node::runtime
