// Cases about disk space.
// Method: write and delete a lot of data. The directory must then shrink without further writes.
#include <chrono>
#include <filesystem>
#include <string>
#include <thread>

#include "log_driver.hpp"
#include "state_driver.hpp"
#include "support/sanitizer.hpp"

namespace kvstore::conformance {
namespace {

constexpr uint64_t kPairs = 8000;
constexpr size_t kValueBytes = 8u << 10;
constexpr uint64_t kLeftBytesMax = kPairs * kValueBytes / 2;

uint64_t bytes_below(const std::string& dir) {
  namespace fs = std::filesystem;
  uint64_t bytes = 0;
  for (const auto& entry : fs::recursive_directory_iterator(dir)) {
    std::error_code gone;
    const uint64_t size = fs::file_size(entry.path(), gone);
    if (!gone) bytes += size;
  }
  return bytes;
}

void wait_until_small(const std::string& dir) {
  uint64_t left = 0;
  for (int i = 0; i < 600 * kvstore::test::kSanitizerOverhead; ++i) {
    left = bytes_below(dir);
    if (left <= kLeftBytesMax) return;
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
  }
  KIT_CHECK_MSG(false, std::to_string(left) + " bytes stay on the disk");
}

std::string key_of(uint64_t i) {
  return "key" + std::to_string(i);
}

void state_space(Context& c) {
  StateDriver state(c);
  uint64_t index = 0;
  const auto write = [&](const Op& op) {
    KIT_STATUS(KVS_OK, state.write({{op}, {1, ++index}, "", false}));
  };
  for (uint64_t i = 0; i < kPairs; ++i) write(put(key_of(i), make_entry(1, i, kValueBytes).data));
  KIT_CHECK(bytes_below(state.dir()) > kLeftBytesMax);
  for (uint64_t i = 0; i < kPairs; ++i) write(del(key_of(i)));
  state.sync();
  wait_until_small(state.dir());
}

void log_space(Context& c) {
  MirroredLog log(c);
  for (uint64_t i = 0; i < kPairs; ++i) log.append(1, 1, kValueBytes, false);
  KIT_CHECK(bytes_below(log.driver.dir()) > kLeftBytesMax);
  // Compact in several steps, as a running host does.
  for (uint64_t upto = kPairs / 2; upto < kPairs; upto += kPairs / 20) log.compact(upto);
  log.compact(kPairs);
  wait_until_small(log.driver.dir());
}

}  // namespace

std::vector<Case> space_cases() {
  return {
      {"state-space-comes-back", "The space of deleted pairs returns to the file system.",
       Needs::kState, true, state_space},
      {"log-space-comes-back", "The space of compacted entries returns to the file system.",
       Needs::kLog, true, log_space},
  };
}

}  // namespace kvstore::conformance
