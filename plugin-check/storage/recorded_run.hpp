// Runs a log or a state while the disk is recorded, and verifies what crashes leave of it.
// `History` is LogHistory or StateHistory.
#pragma once

#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "disk/recorder.hpp"
#include "instance.hpp"
#include "power_cut.hpp"

namespace kvstore::check {

// Opens a crash image.  It must have an allowed content, accept a write, and keep both.
template <typename History>
void expect_recovery(Context& c, const std::string& dir, const History& history,
                     Progress progress) {
  History next;
  {
    typename History::Driver driver(c, dir, 0);
    next.initial = driver.contents();
    expect_no_difference(history.mismatch(progress, next.initial), "open() found wrong content: ");
    const Step step("after the recovery");
    typename History::Model model = next.initial;
    next.calls = {History::next_write(&model, true)};
    History::run(driver, next.calls[0]);
  }
  const Step step("after the recovery, one more write and a reopen");
  expect_no_difference(next.mismatch({1, 1}, typename History::Driver(c, dir, 0).contents()));
}

// The constructor opens the instance.  Make any number of calls, and end with close() or test().
template <typename History>
class RecordedRun {
 public:
  // A new instance in the subdirectory `name`.  It is opened at once.
  explicit RecordedRun(Context& c, const std::string& name = "instance") : c_(c) {
    recording_.name = name;
    prepare_directory(c.sub(name));
    recorder_.emplace(c.sub(name));
    open("open(KVS_STORAGE_CREATE)", KVS_STORAGE_CREATE);
    test_from_here();
  }

  // Reopens what a crash left.  `killed` is the trace of a killed process.  Without one, the
  // subdirectory `name` has the image of a power cut.
  RecordedRun(Context& c, const std::string& name, std::optional<disk::Trace> killed) : c_(c) {
    recording_.name = name;
    if (killed.has_value()) {
      recorder_.emplace(c.sub(name), std::move(*killed));
    } else {
      recorder_.emplace(c.sub(name));
    }
    open("open() after the first crash", 0);
    recording_.first_cut = recording_.milestones.front().cut;
    history_.initial = driver_->contents();
  }

  // Crashes before this point are not tested.
  void test_from_here() { recording_.first_cut = recording_.milestones.back().cut; }

  void call(typename History::Call call) {
    const std::string text = "call " + show(history_.calls.size() + 1) + ", " + History::text(call);
    history_.calls.push_back(std::move(call));
    const size_t count = history_.calls.size();
    begin(text, count);
    History::run(*driver_, history_.calls.back());
    end(text, history_.calls.back().durable_on_return() ? count : 0);
  }

  // Notes that a call of another thread has returned, and that the first `synced` calls are
  // durable.  Thread-safe.
  void promise(const std::string& text, size_t synced) {
    const std::lock_guard lock(mutex_);
    now_.progress.synced = std::max(now_.progress.synced, synced);
    now_.returned = text;
    add_milestone("returned: " + text);
  }

  void close() {
    begin("close()", history_.calls.size());
    driver_.reset();
    end("close()", 0);
    recording_.trace = recorder_->trace();
    recorder_.reset();
    recording_.save(c_);
  }

  // Closes the instance, and verifies the crashes that `search` selects.
  void test(const Search& search) {
    close();
    test_power_cuts(c_, recording_, search, [&](const std::string& dir, Progress progress) {
      expect_recovery(c_, dir, history_, progress);
    });
  }

  typename History::Driver& driver() { return *driver_; }
  const History& history() const { return history_; }
  const Recording& recording() const { return recording_; }

 private:
  void open(const std::string& text, uint32_t flags) {
    begin(text, 0);
    driver_.emplace(c_, recording_.name, flags);
    end(text, 0);
  }

  void begin(const std::string& text, size_t started) {
    const std::lock_guard lock(mutex_);
    now_.progress.started = started;
    now_.running = text;
    add_milestone("begins: " + text);
  }

  void end(const std::string& text, size_t synced) {
    {
      const std::lock_guard lock(mutex_);
      now_.running.clear();
    }
    promise(text, synced);
  }

  void add_milestone(const std::string& text) {
    now_.cut = recorder_->mark(text);
    recording_.milestones.push_back(now_);
  }

  Context& c_;
  History history_;
  std::mutex mutex_;  // guards the next two while the instance is open
  Recording recording_;
  Milestone now_{0, {}, "none", ""};
  std::optional<disk::Recorder> recorder_;
  std::optional<typename History::Driver> driver_;  // closes before the recorder
};

using RecordedLog = RecordedRun<LogHistory>;
using RecordedState = RecordedRun<StateHistory>;

}  // namespace kvstore::check
