// Checks whether a single copy of the data, running one operation at a time, could have produced a
// history.
#pragma once

#include <cstdint>
#include <string>

#include "support/history/operation.hpp"

namespace kvstore::history {

enum class Verdict : uint8_t {
  kLinearizable,
  kViolation,
  kGaveUp,  // the step limit was reached; the result is inconclusive and must not pass
};

struct CheckOptions {
  uint64_t steps_max = 1'000'000;     // of the search, per group of keys
  uint64_t shrink_steps = 2'000'000;  // for shrinking a counterexample
};

struct CheckResult {
  Verdict verdict = Verdict::kLinearizable;
  // After a violation, a sub-history that is itself not linearizable and that is small: no single
  // read, and no write together with the reads of its value, can be taken out of it.
  History offending;
  std::string report;  // human-readable; empty when linearizable
  uint64_t steps = 0;
  uint64_t operations = 0;  // number checked
  uint64_t groups = 0;      // independently checked key groups

  explicit operator bool() const { return verdict == Verdict::kLinearizable; }
};

// The model: keys are absent at first; see Step and Operation for the effects.  A version or
// revision in a response must grow as they say and belong to the value it was given for.  Revisions
// are also compared across keys: an operation with a smaller one must not begin after one with a
// greater one ended (together: strict serializability, as far as revisions were recorded).
//
// Method: unknown puts whose value was seen count as applied; keys that occur in one operation form
// a group; each group is searched with Wing and Gong's algorithm and Lowe's memoization of
// configurations.
CheckResult check(const History& history, const CheckOptions& options = {});

}  // namespace kvstore::history
