// Runs workers in child processes, and decides how each one ended.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "runner/worker.hpp"

namespace kvstore::check {

// How a worker ended.
struct Outcome {
  std::string result;   // "pass", "fail" or "skip"
  std::string message;  // the reason of a failure or a skip
  std::string output;   // the end of its stderr
  Json figures = Json::array();
  Json plugin;  // null if it was not loaded
  double seconds = 0;
};

// Thrown when a signal such as SIGINT asks the program to end.
struct Interrupted {
  int signal;
};

// A new directory below `parent`.  The destructor removes it, unless `keep` is set.
class Scratch {
 public:
  Scratch(const std::string& parent, bool keep);
  Scratch(const Scratch&) = delete;
  Scratch& operator=(const Scratch&) = delete;
  ~Scratch();
  const std::string& path() const { return path_; }

 private:
  std::string path_;
  const bool keep_;
};

// Runs each case in a directory below `root`, `jobs` at a time.  A case without a function only
// loads the plugin.  No process of a case survives this call, even if it throws Interrupted.
// The calling process must have only one thread.
void run_cases(const Arguments& a, const std::string& root, const std::vector<Case>& cases,
               unsigned jobs, const std::function<void(const Case&, const Outcome&)>& on_end);

}  // namespace kvstore::check
