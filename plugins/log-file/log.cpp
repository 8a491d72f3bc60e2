#include "log.hpp"

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <limits>
#include <optional>
#include <system_error>
#include <utility>
#include <vector>

#include <kvstore/sdk/file.hpp>
#include <kvstore/sdk/host.hpp>
#include <kvstore/sdk/slice.hpp>

#include <nlohmann/json.hpp>

#include "options.hpp"

namespace kvstore::log_file {
namespace {

namespace fs = std::filesystem;

// The subdirectory of data_dir that holds the segments.
constexpr const char* kSegments = "/file-log";
// Writes without KVS_LOG_SYNC are buffered in memory up to this size.
constexpr uint64_t kUnsyncedBytesMax = 1u << 20;
// A write that extends the file preallocates space for this many average frames, and at least
// kExtendBytesMin.  It waits for that, so larger steps would cause stalls.
constexpr uint64_t kExtendFrames = 8;
constexpr uint64_t kExtendBytesMin = 32u << 10;
// Preallocation writes every byte twice, which pays only while recent frames average less.
constexpr uint64_t kSmallFrameBytes = 32u << 10;
// Nothing is preallocated on a disk with less free space.
constexpr uint64_t kExtendFreeBytesMin = 32u << 20;
// With less free space, removed segments are freed at once.
constexpr uint64_t kGradualFreeBytesMin = 1u << 30;
// A smaller segment is not closed early, and none is with less free space.
constexpr uint64_t kEarlyCloseBytesMin = 1u << 20;

// Returns the segment numbers in ascending order.  Removes files that do not belong to the log.
std::vector<uint32_t> list_segments(const std::string& dir) {
  std::vector<uint32_t> numbers;
  if (!fs::is_directory(dir)) return numbers;
  for (const auto& file : fs::directory_iterator(dir)) {
    const std::string name = file.path().filename();
    const auto number = static_cast<uint32_t>(std::strtoul(name.c_str(), nullptr, 10));
    if (name == Segment::name(number)) {
      numbers.push_back(number);
    } else if (name != SyncedMark::kName) {
      fs::remove(file.path());
    }
  }
  std::sort(numbers.begin(), numbers.end());
  return numbers;
}

// Whether the segment begins where the contents end.
bool continues(const SegmentHeader& header, const Contents& contents) {
  const kvs_log_id last = contents.last();
  return std::memcmp(&header.hard, &contents.hard, sizeof header.hard) == 0 &&
         std::memcmp(&header.base, &contents.base, sizeof header.base) == 0 &&
         std::memcmp(&header.last, &last, sizeof last) == 0;
}

// Takes from the header of a segment what the records before it do not tell.
void resume_at(const SegmentHeader& header, Contents* contents) {
  contents->hard = header.hard;
  if (contents->lacks_end) {
    contents->base = header.base;
    contents->make_unreadable(header.last);
  } else if (header.base.index > contents->base.index) {
    contents->apply({RecordKind::kBase, 0, 0, 0, 0, 0, header.base.term, header.base.index}, {}, 0,
                    0);
  }
  contents->lacks_hard = contents->lacks_end = false;
}

sdk::Error unreadable(const std::string& path, uint64_t index) {
  return {KVS_E_CORRUPT, path + ": entry " + std::to_string(index) + " is missing or damaged"};
}

}  // namespace

Log::Log(const sdk::StorageOptions& options)
    : path_(options.dir + kSegments),
      segment_bytes_(parse_segment_bytes(options.config_json)),
      salvages_(options.salvages),
      latch_(options.latch) {
  if (options.create) {
    sdk::create_dirs(path_);
    log_id_ = sdk::Host(options.host).random_u64();
    synced_ = SyncedMark(path_);
    begin_segment();
  } else {
    recover();
  }
}

Log::~Log() {
  // Record the end of the log.  Otherwise recovery could mistake damage to the last frame for an
  // interrupted write.
  if (segments_.empty() || salvages_) return;
  latch_.write(nullptr, [&] {
    flush();
    active().close(tail_end(), false);
  });
}

// Opens the newest segments that follow each other, and returns the numbers of the older ones.
// Those were deleted, but their deletion did not survive a crash, unless a segment is damaged.
std::vector<uint32_t> Log::open_segments() {
  std::vector<uint32_t> numbers = list_segments(path_);
  for (; !numbers.empty(); numbers.pop_back()) {
    if (!segments_.empty() && numbers.back() + 1 != segments_.front()->header().number) break;
    try {
      segments_.push_front(std::make_shared<Segment>(path_, numbers.back()));
    } catch (const sdk::Error& error) {
      if (error.code() != KVS_E_CORRUPT || (segments_.empty() && !salvages_)) throw;
      if (!segments_.empty()) break;
    }
  }
  if (segments_.empty()) throw sdk::Error(KVS_E_CORRUPT, path_ + " contains no segments");
  if (active().header().is_continued != 0 && !salvages_) {
    throw sdk::Error(KVS_E_CORRUPT,
                     path_ + "/" + Segment::name(active().header().number + 1) + " is missing");
  }
  if (segments_.size() > 1 && segments_[segments_.size() - 2]->header().is_continued == 0) {
    // The last segment was created, but its predecessor was not closed, so it has no frames.
    fs::remove(active().file().path());
    segments_.pop_back();
  }
  return numbers;
}

// Returns the end of the frames in the active segment.
uint64_t Log::replay(std::string* damage) {
  uint64_t end = 0;
  contents_.lacks_end = true;
  for (const auto& segment : segments_) {
    if (contents_.lacks_end || !damage->empty()) resume_at(segment->header(), &contents_);
    if (segment->header().log_id != log_id_ || !continues(segment->header(), contents_)) {
      throw sdk::Error(KVS_E_CORRUPT,
                       segment->file().path() + " does not continue the previous segment");
    }
    end = segment->replay(&contents_, /*stops=*/salvages_, damage);
    if (salvages_ && !damage->empty()) break;
  }
  return end;
}

// Damage that intact records have outdated makes only the entries before it unreadable.  The host
// drops those if it has applied them.
void Log::recover() {
  const std::vector<uint32_t> older = open_segments();
  log_id_ = active().header().log_id;
  std::string damage;
  const uint64_t end = replay(&damage);
  if (salvages_) return;
  if (contents_.lacks_hard || contents_.lacks_end) throw sdk::Error(KVS_E_CORRUPT, damage);
  synced_ = SyncedMark(path_);
  if (!synced_.is_reached(log_id_, active().header().number, end)) {
    throw sdk::Error(KVS_E_CORRUPT, active().file().path() + ": damaged at byte " +
                                        std::to_string(end) + ", but it was synced up to byte " +
                                        std::to_string(synced_.end()));
  }
  if (contents_.places.empty() || contents_.places.front().segment != 0) {
    for (const uint32_t number : older) fs::remove(path_ + "/" + Segment::name(number));
  }
  sdk::sync_dir(path_);
  if (segments_.size() > 1) {
    // The write that closed the previous segment may have failed, and be only in a cache.  Without
    // it, the next recovery would discard the active segment.
    Segment& previous = *segments_[segments_.size() - 2];
    previous.close(previous.header().end, true);
  }
  tail_ = active().reopen(end);
  tail_begin_ = round_down(end, kBlockBytes);
  remove_dead_segments();
}

// The open frame must have been flushed.
void Log::begin_segment() {
  const uint32_t number = segments_.empty() ? 1 : active().header().number + 1;
  auto next = std::make_shared<Segment>(path_, log_id_, number, contents_);
  if (!segments_.empty()) active().close(tail_end(), true);
  std::lock_guard lock(mutex_);
  segments_.push_back(std::move(next));
  tail_.resize(0);
  tail_begin_ = kBlockBytes;
}

// Ensures that there is an open frame with space for the records.
void Log::make_room(uint64_t records_bytes) {
  if (records_bytes > std::numeric_limits<uint32_t>::max() / 2) {
    throw sdk::Error(KVS_E_INVALID,
                     "a write of " + std::to_string(records_bytes) + " bytes is larger than 2 GiB");
  }
  const uint64_t end = tail_end() + sizeof(FrameHeader) + records_bytes;
  if (end > segment_bytes_ && tail_end() > kBlockBytes) {
    flush();
    begin_segment();
  }
  if (frame_ == 0) {
    std::lock_guard lock(mutex_);
    frame_ = tail_end();
    tail_.resize(tail_.size() + sizeof(FrameHeader));
  }
}

// The caller holds the mutex.
void Log::add(RecordHeader record, std::string_view data) {
  record.data_bytes = static_cast<uint32_t>(data.size());
  const size_t at = tail_.size();
  const auto offset = static_cast<uint32_t>(tail_end());
  if (!contents_.apply(record, data, active().header().number, offset)) {
    throw sdk::Error(KVS_E_INTERNAL, "a record is inconsistent with the log");
  }
  tail_.resize(at + sizeof record + data.size());
  std::memcpy(tail_.data() + at, &record, sizeof record);
  if (!data.empty()) std::memcpy(tail_.data() + at + sizeof record, data.data(), data.size());
}

void Log::write(const kvs_log_write& w) {
  uint64_t bytes = 3 * sizeof(RecordHeader);
  for (uint64_t i = 0; i < w.entry_count; ++i) {
    bytes += sizeof(RecordHeader) + w.entries[i].data.len;
  }
  const bool is_empty = (w.flags & ~uint32_t{KVS_LOG_SYNC}) == 0 && w.entry_count == 0;
  if (!is_empty) {
    make_room(bytes);
    // Readers see all of this write or none of it.
    std::lock_guard lock(mutex_);
    if ((w.flags & KVS_LOG_SET_HARD_STATE) != 0) {
      char commit[sizeof w.hard.commit];
      std::memcpy(commit, &w.hard.commit, sizeof commit);
      add({RecordKind::kHardState, 0, 0, 0, 0, 0, w.hard.term, w.hard.voted_for},
          {commit, sizeof commit});
    }
    if ((w.flags & KVS_LOG_TRUNCATE) != 0 && w.truncate_from <= contents_.last().index) {
      add({RecordKind::kTruncate, 0, 0, 0, 0, 0, 0, w.truncate_from}, {});
    }
    for (uint64_t i = 0; i < w.entry_count; ++i) {
      const kvs_entry& e = w.entries[i];
      add({RecordKind::kEntry, 0, 0, e.kind, e.crc32c, 0, e.id.term, e.id.index},
          sdk::view(e.data));
    }
  }
  const bool sync = (w.flags & KVS_LOG_SYNC) != 0;
  // Everything before the open frame is durable.
  if (frame_ != 0) synced_.set(log_id_, active().header().number, frame_);
  if (sync || tail_.size() > kUnsyncedBytesMax) flush();
}

// Writes the open frame.  Everything that was added is durable on return.
void Log::flush() {
  if (frame_ == 0) return;
  const size_t at = frame_ - tail_begin_;
  const size_t records = at + sizeof(FrameHeader);
  FrameHeader header{};
  header.log_id = log_id_;
  header.segment = active().header().number;
  header.offset = static_cast<uint32_t>(frame_);
  header.records_bytes = tail_.size() - records;
  header.records_crc32c = crc32c(tail_.data() + records, header.records_bytes);
  header.crc32c = crc32c(&header, offsetof(FrameHeader, crc32c));
  std::memcpy(tail_.data() + at, &header, sizeof header);
  const size_t size = round_up(tail_.size(), kFrameUnit);
  average_frame_bytes_ = (7 * average_frame_bytes_ + header.records_bytes) / 8;
  if (tail_end() > active().file().size()) preallocate();
  active().file().write(tail_begin_, tail_);
  std::lock_guard lock(mutex_);
  tail_.resize(size);
  const uint64_t full = round_down(size, kBlockBytes);
  tail_.drop_front(full);
  tail_begin_ += full;
  frame_ = 0;
}

// Adds zeros to the write.  Overwriting them changes no metadata, so it is cheaper than appending.
void Log::preallocate() {
  if (average_frame_bytes_ >= kSmallFrameBytes || sdk::free_bytes(path_) < kExtendFreeBytesMin)
    return;
  const uint64_t wanted = std::max(kExtendBytesMin, kExtendFrames * average_frame_bytes_);
  const uint64_t room = segment_bytes_ - std::min(segment_bytes_, tail_end());
  std::lock_guard lock(mutex_);
  tail_.resize(tail_.size() + std::min(wanted, room));
}

void Log::move_base(RecordKind kind, const kvs_log_id& base) {
  make_room(sizeof(RecordHeader));
  {
    std::lock_guard lock(mutex_);
    add({kind, 0, 0, 0, 0, 0, base.term, base.index}, {});
  }
  flush();
  remove_dead_segments();
}

void Log::compact(const kvs_log_id& upto) {
  move_base(RecordKind::kBase, upto);
  // The active segment cannot be removed, and a nearly full disk may get no writes that fill it.
  const uint64_t free = sdk::free_bytes(path_);
  if (free < kEarlyCloseBytesMin ||
      tail_end() < std::max(kEarlyCloseBytesMin, garbage_share_.bytes_max(free)))
    return;
  begin_segment();
  remove_dead_segments();
}

void Log::reset(const kvs_log_id& base) {
  move_base(RecordKind::kReset, base);
}

// Removes segments without live entries.  The record that made them obsolete must be durable.
void Log::remove_dead_segments() {
  const uint32_t first_live =
      contents_.places.empty() ? active().header().number : contents_.places.front().segment;
  std::vector<std::shared_ptr<Segment>> removed;
  while (segments_.front()->header().number < first_live) {
    const std::string path = segments_.front()->file().path();
    if (::unlink(path.c_str()) != 0 && errno != ENOENT)
      throw sdk::system_error("remove", path, errno);
    std::lock_guard lock(mutex_);
    removed.push_back(std::move(segments_.front()));
    segments_.pop_front();
  }
  if (!removed.empty() && sdk::free_bytes(path_) >= kGradualFreeBytesMin)
    free_in_background(std::move(removed));
}

void Log::free_in_background(std::vector<std::shared_ptr<Segment>> removed) {
  sdk::sync_dir(path_);  // a truncated segment must not come back after a crash
  try {
    freeing_ = std::jthread([removed = std::move(removed)](const std::stop_token& stop) mutable {
      for (; !removed.empty(); removed.pop_back()) {
        if (removed.back().use_count() > 1) continue;  // a reader still has it
        sdk::free_gradually(removed.back()->file().fd(), [&] { return stop.stop_requested(); });
      }
    });
  } catch (const std::system_error&) {
    // The process cannot create a thread, so the files have been closed here.
  }
}

sdk::LogState Log::state() const {
  std::lock_guard lock(mutex_);
  return {contents_.hard, contents_.base, contents_.last()};
}

kvs_status Log::term(uint64_t index, uint64_t* term) const {
  std::lock_guard lock(mutex_);
  if (index < contents_.base.index) return KVS_E_COMPACTED;
  if (index > contents_.last().index) return KVS_E_END;
  *term = contents_.term(index);
  if (*term == 0 && index != contents_.base.index && contents_.place(index).segment == 0)
    throw unreadable(path_, index);
  return KVS_OK;
}

kvs_status Log::read(uint64_t first, sdk::EntrySink& out) const {
  std::vector<Place> places;
  std::deque<std::shared_ptr<Segment>> segments;  // keeps the files open if they are removed
  size_t written_count = 0;
  std::string unwritten;  // records that are not on disk yet
  uint64_t bytes_left = 0;
  {
    std::lock_guard lock(mutex_);
    if (first <= contents_.base.index) return KVS_E_COMPACTED;
    const uint64_t last = contents_.last().index;
    if (first > last) return KVS_E_END;
    segments = segments_;
    uint64_t data_bytes = 0;
    for (uint64_t i = first; i <= last; ++i) {
      const Place& place = contents_.place(i);
      if (place.segment == 0) throw unreadable(path_, i);
      if (!out.fits(places.size(), data_bytes, place.data_bytes)) break;
      data_bytes += place.data_bytes;
      places.push_back(place);
      const size_t size = sizeof(RecordHeader) + place.data_bytes;
      if (frame_ != 0 && place.segment == segments.back()->header().number &&
          place.offset > frame_) {
        unwritten.append(tail_.data() + (place.offset - tail_begin_), size);
      } else {
        ++written_count;
        bytes_left += size;
      }
    }
  }
  const uint32_t first_segment = segments.front()->header().number;
  std::optional<Window> window;
  const char* next_unwritten = unwritten.data();
  for (size_t i = 0; i < places.size(); ++i) {
    const Place& place = places[i];
    const size_t size = sizeof(RecordHeader) + place.data_bytes;
    const char* record = next_unwritten;
    if (i < written_count) {
      if (i == 0 || place.segment != places[i - 1].segment) {
        window.emplace(segments[place.segment - first_segment]->file());
      }
      bytes_left -= size;
      record = window->get(place.offset, size, bytes_left);
    } else {
      next_unwritten += size;
    }
    RecordHeader header{};
    std::memcpy(static_cast<void*>(&header), record, sizeof header);
    if (header.kind != RecordKind::kEntry || header.term != place.term ||
        header.index != first + i || header.data_bytes != place.data_bytes) {
      throw sdk::Error(KVS_E_CORRUPT, path_ + ": entry " + std::to_string(first + i) +
                                          " is not at its expected offset");
    }
    const kvs_entry entry{{header.term, header.index},
                          header.entry_kind,
                          header.entry_crc32c,
                          sdk::slice({record + sizeof header, header.data_bytes})};
    if (!out.add(entry)) break;
  }
  return KVS_OK;
}

void Log::check_files() const {
  const auto active_path = [this] {
    std::lock_guard lock(mutex_);
    return segments_.back()->file().path();
  };
  const std::string path = active_path();
  // The writer may have begun another segment, and removed this one.
  if (std::error_code ignored; !fs::exists(path, ignored) && path == active_path())
    sdk::require_file(path);
}

std::string Log::stats() const {
  std::lock_guard lock(mutex_);
  return nlohmann::json{{"engine", "file"},
                        {"base_index", contents_.base.index},
                        {"last_index", contents_.last().index},
                        {"segments", segments_.size()},
                        {"failed", latch_.is_set()}}
      .dump();
}

}  // namespace kvstore::log_file
