// Seeded random workloads. A child process runs them and its parent regenerates them for checking.
#pragma once

#include <cstdint>
#include <optional>
#include <random>
#include <string>
#include <vector>

#include "log_model.hpp"
#include "state_model.hpp"

namespace kvstore::check {

class Random {
 public:
  explicit Random(uint64_t seed) : engine_(seed) {}
  // 0 .. n - 1
  uint64_t below(uint64_t n) { return engine_() % n; }
  bool chance(uint64_t percent) { return below(100) < percent; }

 private:
  std::mt19937_64 engine_;
};

// Generates the steps of a log writer. The caller must apply every step.
class LogScript {
 public:
  explicit LogScript(uint64_t seed) : random_(seed) {}
  LogStep next();
  const LogModel& model() const { return model_; }

 private:
  LogStep write_step();

  Random random_;
  LogModel model_;
  uint64_t salt_ = 0;
};

// Generates the writes of a state.
class StateScript {
 public:
  explicit StateScript(uint64_t seed) : random_(seed) {}
  Batch next();
  // Returns new content to restore. The script continues from that content.
  StateModel next_restore();
  const StateModel& model() const { return model_; }
  Random& random() { return random_; }

 private:
  std::string key();
  Op op();

  Random random_;
  StateModel model_;
};

}  // namespace kvstore::check
