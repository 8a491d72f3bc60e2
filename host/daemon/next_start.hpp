// Finds out whether a running node could start again.
//
// It runs the installed program with --check-config, because only that knows all that it needs: it
// may be newer than this process, and so may its plugins.
#pragma once

#include <condition_variable>
#include <functional>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "base/shared_value.hpp"
#include "host/key_source.hpp"
#include "plugin/metric.hpp"

namespace kvstore::host {

class NextStart {
 public:
  // `arguments` are those of this process.  Checks periodically, on a thread of its own.
  // `check_changes` adds what only the running node can know.
  NextStart(std::vector<std::string> arguments, const KeySources& keys, const kvs_metrics* metrics,
            std::function<Status()> check_changes);

  // Returns when problem() is up to date.
  void check(const std::stop_token& stop = {});
  // Returns why the next start would fail, or "".  [any-thread]
  std::string problem() const { return *problem_.load(); }

 private:
  std::string find_problem(const std::stop_token& stop) const;
  void check_periodically(const std::stop_token& stop);

  const std::vector<std::string> words_;
  const std::vector<Secret> variables_;
  const std::function<Status()> check_changes_;
  const plugin::Metric fails_;
  SharedValue<std::string> problem_;
  std::mutex mutex_;  // allows one check at a time
  std::condition_variable_any changed_;
  std::jthread thread_;
};

}  // namespace kvstore::host
