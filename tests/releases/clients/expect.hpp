// The only assertion of the client programs, which use nothing but the client library.
#pragma once

#include <cstdlib>
#include <iostream>

template <typename Condition>
void expect(const Condition& condition, int line = __builtin_LINE()) {
  if (condition) return;
  std::cerr << "the expectation in line " << line << " failed\n";
  std::abort();
}
