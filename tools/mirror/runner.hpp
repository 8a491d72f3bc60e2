// Keeps one of two keyspaces a copy of the other.
#pragma once

#include <functional>
#include <future>
#include <memory>
#include <optional>

#include "mirror/monitor.hpp"
#include "mirror/pump.hpp"
#include "mirror/side.hpp"

namespace kvstore::mirror {

struct RunOptions {
  // A keyspace other than `default` in the mirror of a whole cluster.  No error ends its mirror.
  struct Part {
    bool own_rules;  // as in `default`
    std::shared_ptr<const IdlePause> idle_pause;
  };

  SideOptions from, to;  // after a switch or a rejoin, the mirror runs in the other direction
  kv::Strings prefixes;
  bool force = false;                  // the first attempt may replace other data on `to`
  bool allows_open_raft_port = false;  // a new copy may turn auth on despite it
  bool allows_open_standby = false;  // one with its own rules may have auth off, unlike its source
  std::optional<Part> part = {};

  // For `default` in the mirror of a whole cluster.  The first returns FollowStep::is_whole for a
  // new copy, or its refusal.  The second adds the other keyspaces to a report.
  std::function<client::Result<bool>(const Side& source, const Side& target)> starts_whole = {};
  std::function<void(kv::MirrorReport*)> complete_report = {};
};

class Runner;

// Runs on two threads of its own, until stop() or an error that repeating cannot fix.  All
// functions but result() are [any-thread].
class PairMirror {
 public:
  PairMirror(RunOptions options, Log log);
  ~PairMirror();

  void stop();
  bool has_ended(std::chrono::milliseconds wait = {}) const;
  // Returns true if the standby has accepted it as its mirror.
  bool has_claim() const;
  // Waits for the end.
  Failure result() { return outcome_.get(); }
  const Monitor& monitor() const { return monitor_; }

 private:
  Monitor monitor_;
  const std::unique_ptr<Runner> runner_;
  const std::shared_future<Failure> outcome_;
};

}  // namespace kvstore::mirror
