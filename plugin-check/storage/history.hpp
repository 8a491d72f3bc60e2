// The calls that a writer made, and what a crash may leave of them.
//
// LogHistory and StateHistory have the same members, so that one template can run either.
#pragma once

#include <string>
#include <vector>

#include "log_driver.hpp"
#include "state_driver.hpp"

namespace kvstore::check {

// How far a writer was at a crash.  Both count calls from the start of the history.
struct Progress {
  size_t synced = 0;   // these must survive
  size_t started = 0;  // these may survive
};

struct LogHistory {
  using Driver = LogDriver;
  using Model = LogModel;
  using Call = LogStep;

  LogModel initial;
  std::vector<LogStep> calls;

  // Returns "" if `found` is allowed after a crash, and otherwise what was expected and found.
  std::string mismatch(Progress progress, const LogModel& found) const;

  static std::string text(const LogStep& call);
  // Fails the case unless the call succeeds.
  static void run(LogDriver& log, const LogStep& call);
  static LogStep sync_call();
  // Returns a write that may follow `model`, and applies it to `model`.
  static LogStep next_write(LogModel* model, bool sync);
};

// One call of a state's writer.  A restore counts as one call.
struct StateCall {
  enum Kind { kWrite, kSync, kRestore } kind = kWrite;
  Batch batch = {};
  StateModel restored = {};

  bool durable_on_return() const { return kind != kWrite || batch.sync; }
};

struct StateHistory {
  using Driver = StateDriver;
  using Model = StateModel;
  using Call = StateCall;

  StateModel initial;
  std::vector<StateCall> calls;

  std::string mismatch(Progress progress, const StateModel& found) const;

  static std::string text(const StateCall& call);
  static void run(StateDriver& state, const StateCall& call);
  static StateCall sync_call() { return {StateCall::kSync}; }
  static StateCall next_write(StateModel* model, bool sync);
};

}  // namespace kvstore::check
