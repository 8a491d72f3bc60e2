// Simulated power cuts: chooses outcomes for a recorded run, and reports those that a plugin does
// not survive.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "disk/replay.hpp"
#include "history.hpp"

namespace kvstore::check {

// A point in a trace at which a call of the plugin began or returned.
struct Milestone {
  size_t cut;  // the number of events up to here
  Progress progress;
  std::string returned;  // the last call that had returned
  std::string running;   // empty between calls
};

struct Recording {
  std::string name;
  disk::Trace trace;
  std::vector<Milestone> milestones;  // ascending
  size_t first_cut = 0;               // earlier cuts are not tested

  // Returns the last milestone at or before a cut.
  const Milestone& at(size_t cut) const;
  // Lists the events in the file NAME.trace in the case's directory.
  void save(const Context& c) const;
};

// The most crash images that a case opens.
inline constexpr size_t kImages = kRoundsDivisor == 1 ? 120 : 30;

// Which outcomes to test.
struct Search {
  size_t images_max;
  // False: either all unsynced changes are lost, or none.
  bool reorders = true;
  disk::Rules rules = disk::Rules::kLinux;
};

// Opens the crash image in `dir` and fails the case if its content is not allowed.
using Verify = std::function<void(const std::string& dir, Progress progress)>;

// Returns outcomes with different images.  Depends only on its arguments.
std::vector<disk::Outcome> choose_outcomes(const Recording& recording, const Search& search,
                                           uint64_t seed);

// Runs `work`, which opens the image of `outcome`.  If that fails, crashes or hangs, the report
// describes the outcome, and the case's directory has an unopened copy of the image.
void after_crash(const Context& c, const Recording& recording, const disk::Replay& replay,
                 const disk::Outcome& outcome, const std::function<void(const disk::Image&)>& work);

// Verifies the image of each chosen outcome.
void test_power_cuts(const Context& c, const Recording& recording, const Search& search,
                     const Verify& verify);

}  // namespace kvstore::check
