// Names the keyspace in the log lines of code that does not know which keyspace it runs for.
#pragma once

#include <string>

namespace kvstore {

// While it exists, the lines of its thread begin with "keyspace=NAME", or with nothing if the name
// is empty.  Scopes nest.  `keyspace` must outlive the scope.
class LogScope {
 public:
  explicit LogScope(const std::string* keyspace);
  ~LogScope();
  LogScope(const LogScope&) = delete;
  LogScope& operator=(const LogScope&) = delete;

  // The name in the innermost scope of this thread, to pass on to the threads that it starts.
  static std::string current();

 private:
  const std::string* const outer_;
};

}  // namespace kvstore
