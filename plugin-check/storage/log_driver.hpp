// A log of the plugin under test, driven through its table and mirrored in a model.
#pragma once

#include <string>

#include <kvstore/abi/log.h>

#include "instance.hpp"
#include "log_model.hpp"

namespace kvstore::check {

inline constexpr uint64_t kUnlimited = UINT64_MAX;

// Opens the log on construction and closes it on destruction.
class LogDriver : public InstanceDriver<kvs_log_api, kvs_log, open_log> {
 public:
  explicit LogDriver(Context& context, const std::string& dir = "log",
                     uint32_t flags = KVS_STORAGE_CREATE)
      : InstanceDriver(context, context.plugin.log, dir, flags) {}
  LogDriver(Context& context, kvs_log* log) : InstanceDriver(context, context.plugin.log, log) {}

  // Runs one writer step and returns the plugin's status.
  kvs_status step(const LogStep& step, std::string* message = nullptr);
  kvs_log_state state();
  // Returns the whole log. Fails the case if it is inconsistent.
  LogModel contents();
  kvs_status read(uint64_t first, uint64_t max_count, uint64_t max_bytes, std::vector<Entry>* out);
  // Requires term(index) to return `expected`.  Returns the term.
  uint64_t term(uint64_t index, kvs_status expected = KVS_OK);
};

// A driver and a model that do the same steps.
class MirroredLog {
 public:
  explicit MirroredLog(Context& context, const std::string& dir = "log") : driver(context, dir) {}
  MirroredLog(Context& context, kvs_log* log) : driver(context, log) {}

  // Each requires the plugin to succeed, and applies the step to the model too.
  void append(uint64_t count, uint64_t term, size_t bytes = 20, bool sync = true);
  void vote(uint64_t term, uint64_t voted_for);
  void truncate(uint64_t from, uint64_t count, uint64_t term);
  void compact(uint64_t index);
  void reset(uint64_t term, uint64_t index);
  void apply(const LogStep& step);
  // Requires the plugin to refuse with `status` and to change nothing.
  void refuse(const LogStep& step, kvs_status status);
  // Compares the plugin with the model.
  void check();
  // Compares before and after a reopen.  Repeats a compaction that the reopen has lost.
  void check_after_reopen();

  LogDriver driver;
  LogModel model;

 private:
  uint64_t salt_ = 0;
  std::string last_step_ = "open";
  LogModel compacted_;  // the entries that were compacted since the last reset
};

}  // namespace kvstore::check
