#include "value_collector.hpp"

#include <algorithm>
#include <deque>
#include <string>
#include <utility>

#include <pthread.h>
#include <unistd.h>

#include "background.hpp"

namespace kvstore::storage_leveldb {
namespace {

constexpr std::chrono::milliseconds kCollectInterval{250};
// The state is quiet if it got no large value in this many intervals.
constexpr uint64_t kQuietIntervals = 12;
// A quiet state without value files is checked less often, because a node may have many.
constexpr std::chrono::milliseconds kDormantInterval{2000};
// After a scan, the thread rests this many times as long.
constexpr int kCalmRestFactor = 100;
constexpr int kUrgentRestFactor = 4;
// A longer scan has probably waited for a stalled disk.
constexpr std::chrono::seconds kScanTimeMax{10};
// A pass is urgent after writes of a quarter of the live bytes, or at least of this size.
constexpr uint64_t kUrgentBytesMin = 64u << 20;
// It is also urgent if less than this or an eighth of the value files is free.
constexpr uint64_t kScarceBytes = 1u << 30;
// This much garbage may remain, unless the disk is nearly full.
constexpr uint64_t kIgnoredBytes = 8u << 20;
// A file is not rewritten for less than this fraction of garbage.  The second applies while
// a nearly full disk takes no new values.
constexpr uint64_t kGainFraction = 16;
constexpr uint64_t kScarceGainFraction = 256;
// The writer waits while values of this size are moved.
constexpr uint64_t kMoveStepBytes = 1u << 20;
// Moving values leaves this much space, in addition to what LevelDB needs.
constexpr uint64_t kSpareBytes = 4u << 20;

// Ends a pass when the state closes or the disk fills.
struct Stopped {};

// A live value on its way to another file.
struct Move {
  uint32_t table;
  std::string key, stored, body;
};

// Returns the space that moved values may take.
uint64_t room_in(const Database& db) {
  const uint64_t free_bytes = sdk::free_bytes(db.dir());
  return free_bytes - std::min(free_bytes, db.space().needed_bytes(0) + kSpareBytes);
}

uint64_t ignored_bytes(const Database& db) {
  return std::min(kIgnoredBytes, db.space().ignored_garbage_bytes());
}

}  // namespace

ValueCollector::ValueCollector(WriteBack* state, sdk::FailureLatch* latch)
    : state_(*state), latch_(*latch), thread_([this] { run(); }) {}

ValueCollector::~ValueCollector() {
  state_.current().db->wait_for_space(false);
  {
    std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  wake_.notify_all();
  thread_.join();
}

// Returns false if the state is closing.
bool ValueCollector::wait(Clock::duration time) {
  std::unique_lock lock(mutex_);
  return !wake_.wait_for(lock, time, [this] { return stopping_.load(); });
}

void ValueCollector::make_room(const sdk::Batch& batch) {
  uint64_t bytes = 0;
  for (const kvs_kv_op& op : batch.ops) {
    if (op.kind == KVS_KV_PUT && op.value.len >= ValueWriter::kSeparateBytesMin)
      bytes += op.value.len;
  }
  if (bytes == 0 || !state_.is_upgraded()) return;
  const std::shared_ptr<Database> db = state_.current().db;
  // Ample space outlasts the time until it is measured again.
  if (db->space().free_bytes() >= kScarceBytes) return;
  uint64_t free_bytes = sdk::free_bytes(db->dir());
  // A fast writer could otherwise fill the disk with garbage between two passes.
  if (state_.added_bytes() - added_bytes_collected_ > free_bytes / 2) {
    std::unique_lock lock(mutex_);
    is_awaited_ = true;
    wake_.notify_all();
    wake_.wait(lock, [this] { return !is_awaited_; });
  }
  for (sdk::SpaceWait space(db->dir(), db->waits_for_space());
       free_bytes < bytes && space.again(bytes); free_bytes = sdk::free_bytes(db->dir())) {
    latch_.check();
  }
}

void ValueCollector::run() {
  pthread_setname_np(pthread_self(), "leveldb-values");
  lower_priority();
  std::unique_lock lock(mutex_);
  for (;;) {
    wake_.wait_for(lock, is_dormant_ ? kDormantInterval : kCollectInterval,
                   [this] { return stopping_ || is_awaited_; });
    if (stopping_) return;
    const bool is_awaited = is_awaited_;
    lock.unlock();
    close_removed_files();
    latch_.read(nullptr, [&] {
      try {
        check(is_awaited);
      } catch (const Stopped&) {
      }
    });
    lock.lock();
    if (!is_awaited) continue;
    added_bytes_collected_ = state_.added_bytes();
    is_awaited_ = false;
    wake_.notify_all();
  }
}

// Closing a removed file frees its space, which takes too long for a reader's thread.
void ValueCollector::close_removed_files() {
  const auto must_hurry = [this] {
    return stopping_ || is_awaited_ || sdk::free_bytes(state_.current().db->dir()) < kScarceBytes;
  };
  for (std::shared_ptr<ValueFile>& file : removed_) {
    if (file.use_count() > 1) continue;
    sdk::free_gradually(file->fd(), must_hurry);
    file.reset();
  }
  std::erase(removed_, nullptr);
  std::erase_if(pinned_, [](const Pinned& pinned) { return pinned.file.expired(); });
}

// Rewriting a file that an old view keeps only takes more space.  If such views keep too much
// already, returns the highest number that they probably have; otherwise 0.
uint64_t ValueCollector::last_pinned_file() const {
  uint64_t bytes = 0;
  uint64_t highest = 0;
  uint64_t newest_of_oldest_view = UINT64_MAX;
  for (const Pinned& pinned : pinned_) {
    const std::shared_ptr<ValueFile> file = pinned.file.lock();
    if (!file) continue;
    bytes += file->bytes();
    highest = std::max(highest, pinned.number);
    newest_of_oldest_view = std::min(newest_of_oldest_view, pinned.newest);
  }
  const bool is_too_much = bytes > state_.current().db->space().free_bytes() / 8;
  return is_too_much ? std::max(highest, newest_of_oldest_view) : 0;
}

void ValueCollector::maintain(const Database* db,
                              const std::function<void(PendingWrite&)>& change) {
  // This thread may now wait for disk space, so the views must close their files themselves.
  removed_.clear();
  state_.maintain(db, change);
}

// Starts a pass if one is due.
void ValueCollector::check(bool is_awaited) {
  const uint64_t added = state_.added_bytes();
  quiet_checks_ = std::exchange(added_bytes_, added) == added ? quiet_checks_ + 1 : 0;
  Conditions now;
  {
    const Layers layers = state_.current();
    const uint64_t free_bytes = layers.db->space().free_bytes();
    is_dormant_ =
        quiet_checks_ >= kQuietIntervals && layers.values->bytes() == 0 && removed_.empty();
    if (layers.values->bytes() <= ignored_bytes(*layers.db)) return;
    now = {layers.db.get(), layers.sequence, quiet_checks_ >= kQuietIntervals,
           free_bytes < std::max(kScarceBytes, layers.values->bytes() / 8)};
  }
  // A restored state numbers its files from 1 again.
  if (std::exchange(pinned_in_, now.db) != now.db) pinned_.clear();
  if (now == collected_ && !is_unfinished_) return;
  const bool is_urgent =
      is_unfinished_ || now.is_scarce ||
      added - added_bytes_collected_ >= std::max(kUrgentBytesMin, live_bytes_ / 4);
  const Clock::duration rest = scan_time_ * (is_urgent ? kUrgentRestFactor : kCalmRestFactor);
  if (!is_awaited && Clock::now() < scan_end_ + rest) return;
  is_unfinished_ = true;  // in case it fails
  is_unfinished_ = !collect(now);
  collected_ = now;
  added_bytes_collected_ = added;
}

// Returns true if no further pass is needed under these conditions.
bool ValueCollector::collect(const Conditions& conditions) {
  Usages usages = remove_empty_files();
  close_removed_files();
  const auto unpinned = usages.upper_bound(last_pinned_file());
  bool lacks_space = unpinned != usages.begin();
  usages.erase(usages.begin(), unpinned);
  const std::set<uint64_t> files = choose(usages, conditions, &lacks_space);
  if (files.empty()) return !lacks_space;
  move_values(conditions.db, files);
  return false;
}

template <typename Visit>
void ValueCollector::scan(const Layers& layers, Visit visit) {
  for (uint32_t table = 0; table < KVS_STATE_TABLES; ++table) {
    MergingIterator it(layers, {.table = table, .lower = "", .upper = std::nullopt});
    for (; it.valid(); it.next()) {
      if (stopping_.load(std::memory_order_relaxed)) throw Stopped();
      if (const auto reference = layers.values->parse(it.value())) visit(table, it, *reference);
    }
    it.check_status();
  }
}

// Returns the usage of the other files.
ValueCollector::Usages ValueCollector::remove_empty_files() {
  const Clock::time_point start = Clock::now();
  const Layers layers = state_.current();
  const ValueList& list = *layers.values;
  Usages usages;
  for (const auto& [number, file] : list.files) usages[number].bytes = file->bytes();
  live_bytes_ = 0;
  scan(layers, [&](uint32_t, const MergingIterator&, const Reference& reference) {
    // The extra byte keeps a file whose only live bodies are empty.
    usages[reference.file].live_bytes += std::max<uint64_t>(reference.stored_bytes, 1);
    live_bytes_ += reference.stored_bytes;
  });
  scan_end_ = Clock::now();
  scan_time_ = std::min<Clock::duration>(scan_end_ - start, kScanTimeMax);

  std::vector<uint64_t> empty;
  for (const auto& [number, usage] : usages) {
    if (usage.live_bytes == 0 && number != list.active) empty.push_back(number);
  }
  if (empty.empty()) return usages;
  maintain(layers.db.get(), [&](PendingWrite& write) {
    for (const uint64_t number : empty) write.values().drop(number);
  });
  latch_.write(nullptr, [this] { state_.sync(); });
  latch_.check();
  for (const uint64_t number : empty) {
    usages.erase(number);
    // If this fails, the next open removes the file.
    ::unlink(removed_.emplace_back(list.files.at(number))->path().c_str());
    pinned_.push_back({removed_.back(), number, list.files.rbegin()->first});
  }
  return usages;
}

// Returns the files to rewrite.
std::set<uint64_t> ValueCollector::choose(const Usages& usages, const Conditions& conditions,
                                          bool* lacks_space) const {
  const bool is_quiet = conditions.is_quiet;
  const uint64_t gain_fraction =
      is_quiet && conditions.is_scarce ? kScarceGainFraction : kGainFraction;
  uint64_t garbage = 0;
  std::multimap<double, Usages::value_type> emptiest;
  for (const auto& [number, usage] : usages) {
    const uint64_t gain = usage.bytes - std::min(usage.bytes, usage.live_bytes);
    garbage += gain;
    if (gain == 0 || gain < usage.bytes / gain_fraction) continue;
    emptiest.emplace(static_cast<double>(usage.live_bytes) / static_cast<double>(usage.bytes),
                     Usages::value_type(number, usage));
  }
  // Under load, more garbage means less rewriting.  With the writes until the next urgent pass, the
  // files take at most twice the live bytes.
  const std::shared_ptr<const Database> db = state_.current().db;
  const uint64_t free_bytes = db->space().free_bytes();
  const uint64_t allowed =
      is_quiet
          ? std::min(std::max(live_bytes_ / kGainFraction, ignored_bytes(*db)), free_bytes / 16)
          : std::min(std::max(live_bytes_ / 4 * 3, kIgnoredBytes), free_bytes / 4);
  const uint64_t room = room_in(*db);
  std::set<uint64_t> chosen;
  uint64_t moving = 0;
  for (const auto& [fraction, file] : emptiest) {
    const auto& [number, usage] = file;
    if (garbage <= allowed) break;
    // One pass takes only a part of the space, because the old copies are removed afterwards.
    if (moving + usage.live_bytes > (chosen.empty() ? room : room / 8)) {
      *lacks_space = true;
      continue;
    }
    chosen.insert(number);
    moving += usage.live_bytes;
    garbage -= usage.bytes - usage.live_bytes;
  }
  return chosen;
}

void ValueCollector::move_values(const Database* db, const std::set<uint64_t>& files) {
  maintain(db, [&](PendingWrite& write) {
    if (files.contains(write.values().list()->active)) write.values().close_active();
  });
  const Layers layers = state_.current();
  if (layers.db.get() != db) return;
  std::deque<Move> moves;
  uint64_t bytes = 0;
  const auto flush = [&] {
    // A write that waited for space would block the deletions that can free some.
    if (room_in(*db) < bytes) throw Stopped();
    const Clock::time_point start = Clock::now();
    maintain(db, [&](PendingWrite& write) {
      for (const Move& move : moves) write.move(move.table, move.key, move.stored, move.body);
    });
    moved_bytes_ += std::exchange(bytes, 0);
    moves.clear();
    wait(Clock::now() - start);  // leaves the writer at least half of the time
  };
  scan(layers, [&](uint32_t table, const MergingIterator& it, const Reference& reference) {
    if (!files.contains(reference.file)) return;
    it.check_status();
    moves.push_back({table, std::string(it.key()), std::string(it.value()),
                     std::string(reference.stored_bytes, '\0')});
    layers.values->read_stored(reference, moves.back().body.data());
    bytes += it.key().size() + it.value().size() + reference.stored_bytes;
    if (bytes >= kMoveStepBytes) flush();
  });
  if (!moves.empty()) flush();
}

}  // namespace kvstore::storage_leveldb
