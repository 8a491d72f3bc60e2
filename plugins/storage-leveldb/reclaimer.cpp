#include "reclaimer.hpp"

#include <algorithm>
#include <chrono>
#include <ctime>
#include <utility>

#include <pthread.h>

#include "background.hpp"
#include "database.hpp"

namespace kvstore::storage_leveldb {
namespace {

// Less garbage than this is not worth reclaiming.
constexpr uint64_t kGarbageBytesMin = 16u << 20;
constexpr uint64_t kScarceGarbageBytesMin = 1u << 20;
// A range with less than this fraction of the garbage waits for a later run.
constexpr uint64_t kMinorGarbageFraction = 20;
// The database is checked every kCheckIntervalMs.  It is quiet if less than kQuietBytes were
// written in each of the last kQuietChecks intervals.
constexpr uint64_t kCheckIntervalMs = 1000;
constexpr uint64_t kQuietBytes = 1u << 20;
constexpr uint64_t kQuietChecks = 3;
// Under load, the runs for kDeletionsMax and their compactions use at most 1/kRestFactor of a CPU.
constexpr int kRestFactor = 20;
// The distance between probed keys, and the number of reads for each.  LevelDB compacts a table
// after one unsuccessful seek per 16 KiB of its size, with a minimum of 100.
constexpr uint64_t kStepBytesMin = 64u << 10;
constexpr uint64_t kStepBytesMax = 8u << 20;
constexpr int kReads = 512;
// Compaction is asynchronous.  It is considered finished after kIdleRounds rounds without progress.
constexpr uint64_t kRoundMs = 250;
constexpr int kIdleRounds = 8;
// Maximum length of the keys that key_at_distance() generates.
constexpr size_t kKeyBytesMax = 64;
// Sorts after every key of this plugin.
const char kLastKey[] = "\xff";

// Returns the CPU time used by a thread.
std::chrono::nanoseconds processor_time(pthread_t thread) {
  clockid_t clock{};
  timespec used{};
  if (::pthread_getcpuclockid(thread, &clock) == 0) ::clock_gettime(clock, &used);
  return std::chrono::seconds(used.tv_sec) + std::chrono::nanoseconds(used.tv_nsec);
}

uint64_t count_deletions(const std::vector<Written::Range>& ranges) {
  uint64_t sum = 0;
  for (const Written::Range& range : ranges) sum += range.deletions;
  return sum;
}

}  // namespace

Reclaimer::Reclaimer(leveldb::DB* db, SpaceBudget* space, std::mutex* writes, pthread_t compactor)
    : db_(db), space_(space), writes_(writes), compactor_(compactor) {
  thread_ = std::jthread([this](const std::stop_token& stop) { run(stop); });
}

void Reclaimer::on_write(const Written& written) {
  std::lock_guard lock(mutex_);
  written_.add(written);
}

// Returns false if the database is closing.
bool Reclaimer::wait(uint64_t ms) {
  std::unique_lock lock(mutex_);
  wake_.wait_for(lock, stop_, std::chrono::milliseconds(ms), [] { return false; });
  return !stop_.stop_requested();
}

void Reclaimer::run(const std::stop_token& stop) {
  stop_ = stop;
  pthread_setname_np(pthread_self(), "leveldb-reclaim");
  lower_priority();
  while (wait(kCheckIntervalMs)) {
    space_->measure();
    const std::vector<Written::Range> ranges = take_due_ranges(stored("", kLastKey));
    if (ranges.empty()) continue;
    const auto used = [this] {
      return processor_time(pthread_self()) + processor_time(compactor_);
    };
    const std::chrono::nanoseconds before = used();
    reclaim(ranges);
    rests_until_ = Clock::now() + kRestFactor * (used() - before);
  }
}

std::vector<Written::Range> Reclaimer::take_due_ranges(uint64_t stored_bytes) {
  const uint64_t free_bytes = space_->free_bytes();
  const bool scarce = free_bytes < stored_bytes / 2 + 4 * space_->needed_bytes(0);
  std::lock_guard lock(mutex_);
  const uint64_t fresh = written_.put_bytes - std::exchange(bytes_seen_, written_.put_bytes);
  quiet_checks_ = fresh < kQuietBytes ? quiet_checks_ + 1 : 0;
  // Deletions from before the database was opened are unknown, and can be anywhere.
  if (std::exchange(first_check_, false) && scarce)
    return {{std::string(1, '\0'), kLastKey, count_deletions(std::exchange(written_.deleted, {}))}};
  // Assume that deleted pairs have the average size, unless they are known to be larger.
  const uint64_t average = written_.put_bytes / std::max<uint64_t>(written_.puts, 1);
  const auto garbage_in = [average](const Written::Range& range) {
    return std::max(range.deletions * average, range.obsolete_bytes);
  };
  uint64_t garbage = 0;
  for (const Written::Range& range : written_.deleted) garbage += garbage_in(range);
  const bool quiet = quiet_checks_ >= kQuietChecks;
  const uint64_t deletions = count_deletions(written_.deleted);
  const bool deletes = std::exchange(deletions_seen_, deletions) != deletions;
  const bool is_rested = (quiet && !deletes) || Clock::now() >= rests_until_;
  const uint64_t ignored = std::min(kGarbageBytesMin, space_->ignored_garbage_bytes());
  const bool is_large = garbage >= std::max(ignored, stored_bytes / 4);
  // Deletions take space until they are reclaimed, so a nearly full disk cannot wait for many.
  if (scarce && (is_large || garbage >= std::max(kScarceGarbageBytesMin, free_bytes / 8)))
    return std::exchange(written_.deleted, {});
  // A few scattered deletions are not worth rewriting their whole range.
  std::vector<Written::Range> due;
  std::erase_if(written_.deleted, [&](const Written::Range& range) {
    const bool is_due = (is_rested && range.deletions >= kDeletionsMax) ||
                        (is_large && quiet && garbage_in(range) >= garbage / kMinorGarbageFraction);
    if (is_due) due.push_back(range);
    return is_due;
  });
  return due;
}

void Reclaimer::reclaim(const std::vector<Written::Range>& ranges) {
  // A null batch flushes the memtable, including its tombstones, to a table.
  (void)db_->Write({}, nullptr);
  if (count_deletions(ranges) >= kDeletionsMax) {
    // The second table contains little more than the tombstones from cover().
    for (const Written::Range& range : ranges) cover(range);
    (void)db_->Write({}, nullptr);
  }
  uint64_t smallest = UINT64_MAX;
  for (int idle = 0; idle < kIdleRounds; ++idle) {
    if (!wait(kRoundMs)) return;
    space_->measure();
    const uint64_t now = stored("", kLastKey);
    if (now < smallest) idle = 0;
    smallest = std::min(smallest, now);
    for (const Written::Range& range : ranges) read(range);
  }
  // Flush again: LevelDB removes obsolete tables at the end of its next compaction.
  (void)db_->Write({}, nullptr);
}

// Makes the next table span the whole range.
void Reclaimer::cover(const Written::Range& range) {
  delete_absent(range.first);
  delete_absent(range.last);
}

// Writes a tombstone for the first absent key at or after `key`.  The content does not change.
void Reclaimer::delete_absent(std::string key) {
  std::lock_guard lock(*writes_);
  std::string value;
  leveldb::Status found = db_->Get({}, key, &value);
  while (found.ok()) {
    key.push_back('\0');
    found = db_->Get({}, key, &value);
  }
  if (is_absent(found)) (void)db_->Delete({}, key);
}

void Reclaimer::read(const Written::Range& range) {
  const uint64_t step =
      std::clamp(stored(range.first, range.last) / 4, kStepBytesMin, kStepBytesMax);
  std::string key = range.first;
  read_at(key);
  while (stored(key, range.last) > step && wait(0)) {
    std::string next = key_at_distance(key, step);
    if (next <= key) return;
    key = std::move(next);
    read_at(key);
  }
}

void Reclaimer::read_at(const std::string& key) {
  leveldb::ReadOptions options;
  options.fill_cache = false;
  std::string value;
  // Probe a key that is in no table.  A lookup of a deleted key would stop at its tombstone.
  const std::string absent = key + std::string(kKeyBytesMax, '\1');
  for (int i = 0; i < kReads; ++i) (void)db_->Get(options, absent, &value);
}

// Returns a key such that approximately `bytes` bytes are stored between `begin` and that key.
std::string Reclaimer::key_at_distance(const std::string& begin, uint64_t bytes) const {
  std::string key;
  while (key.size() < kKeyBytesMax && (key <= begin || stored(begin, key) < bytes / 2)) {
    // Find the largest next byte that keeps the distance within `bytes`.
    int low = 0;
    for (int high = 256; high - low > 1;) {
      const int middle = (low + high) / 2;
      const std::string tried = key + static_cast<char>(middle);
      (tried <= begin || stored(begin, tried) <= bytes ? low : high) = middle;
    }
    key.push_back(static_cast<char>(low));
  }
  return key;
}

uint64_t Reclaimer::stored(const std::string& begin, const std::string& end) const {
  const leveldb::Range range(begin, end);
  uint64_t bytes = 0;
  db_->GetApproximateSizes(&range, 1, &bytes);
  return bytes;
}

}  // namespace kvstore::storage_leveldb
