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

// Waits in the same way, but only until the plugin has been idle that long.  Returns the size.
uint64_t wait_until_smaller(const std::string& dir, uint64_t bytes_max, int idle_seconds = 2);

}  // namespace kvstore::check
