// Measures the disk space of an instance.
#pragma once

#include <cstdint>
#include <string>

namespace kvstore::check {

// The total size of the files below `dir`.
uint64_t bytes_below(const std::string& dir);

// Waits until the files below `dir` have at most `bytes_max` bytes.  Fails the case if they do not,
// once the plugin has been idle for a few seconds.
void expect_shrinks(const std::string& dir, uint64_t bytes_max);

}  // namespace kvstore::check
