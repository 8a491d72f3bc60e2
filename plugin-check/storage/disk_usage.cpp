#include "disk_usage.hpp"

#include <chrono>
#include <filesystem>
#include <fstream>
#include <thread>

#include "kit/kit.hpp"

namespace kvstore::check {
namespace {

// Returns true if a thread other than the caller's runs, or waits for a core or the disk.
bool others_are_working() {
  int working = 0;
  for (const auto& task : std::filesystem::directory_iterator("/proc/self/task")) {
    std::string line;
    std::getline(std::ifstream(task.path() / "stat"), line);
    if (line.find(") R ") != line.npos || line.find(") D ") != line.npos) ++working;
  }
  return working > 1;
}

}  // namespace

uint64_t bytes_below(const std::string& dir) {
  namespace fs = std::filesystem;
  uint64_t bytes = 0;
  std::error_code error;  // the plugin may remove files meanwhile
  for (fs::recursive_directory_iterator it(dir, error), end; it != end; it.increment(error)) {
    const uint64_t size = fs::file_size(it->path(), error);
    if (!error) bytes += size;
  }
  return bytes;
}

uint64_t wait_until_smaller(const std::string& dir, uint64_t bytes_max, int idle_seconds) {
  uint64_t left = bytes_below(dir);
  for (int idle = 0; left > bytes_max && idle < 10 * idle_seconds * kSanitizerOverhead;
       idle += others_are_working() ? 0 : 1) {
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
    left = bytes_below(dir);
  }
  return left;
}

void expect_shrinks(const std::string& dir, uint64_t bytes_max) {
  const uint64_t left = wait_until_smaller(dir, bytes_max, 10);
  KIT_REQUIRE(left <= bytes_max,
              "the files still have " + show(left) + " bytes, expected at most " + show(bytes_max));
}

}  // namespace kvstore::check
