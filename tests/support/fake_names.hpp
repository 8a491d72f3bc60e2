// Host names for the tests of one program: its getaddrinfo() overrides that of the C library, also
// for the shared objects that it loads.  Names that are not known here go to the C library.
#pragma once

#include <chrono>
#include <string>
#include <vector>

namespace kvstore::test {

// Only one instance may exist at a time. Set names before they are looked up.
class FakeNames {
 public:
  FakeNames();
  // Releases blocked lookups.
  ~FakeNames();
  FakeNames(const FakeNames&) = delete;
  FakeNames& operator=(const FakeNames&) = delete;

  // The IP addresses of a name, in this order.
  void set(const std::string& name, std::vector<std::string> addresses);
  // Delays each name lookup by `time`.
  void delay(std::chrono::milliseconds time);
  // Blocks name lookups until release(), like an unresponsive name server.
  void hold();
  void release();
  // The numbers of started and of pending lookups.
  int begun() const;
  int waiting() const;
};

}  // namespace kvstore::test
