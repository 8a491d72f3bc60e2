// The results that a case collects.  For the runner; cases do not include it.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

namespace kvstore::check {

// Thrown by skip().  It is not a std::exception, so that no case catches it by accident.
struct Skip {
  std::string reason;
};

struct Figure {
  std::string name;
  double value = 0;
  std::string unit;
};

// Sets what fail() calls after fail_without_unwinding().  `report_and_exit` must not return.
void on_immediate_failure(std::function<void(const std::string& message)> report_and_exit);

// The following are [any-thread].
std::vector<Figure> figures();
void note_fatal(const std::string& message);
void note_host_bug(const std::string& message);
// Describes the first call of kvs_host.fatal or HOST_BUG line that fails the case, or returns "".
std::string host_complaint();

}  // namespace kvstore::check
