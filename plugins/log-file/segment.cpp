#include "segment.hpp"

#include <algorithm>
#include <cstdio>
#include <cstring>
#include <utility>

namespace kvstore::log_file {
namespace {

constexpr uint64_t kMagic = 0x31474F4C53564Bu;  // "KVSLOG1"
constexpr size_t kReadAheadBytes = 1u << 20;
// The unit that a disk writes atomically.
constexpr uint64_t kSectorBytes = 512;

template <typename Header>
uint32_t header_checksum(const Header& header) {
  return crc32c(&header, offsetof(Header, crc32c));
}

bool is_zero(const char* data, size_t bytes) {
  return std::all_of(data, data + bytes, [](char c) { return c == 0; });
}

// Detects an interrupted write: the sectors that it did not reach are still zero.
bool is_torn(uint64_t at, const char* records, uint64_t bytes) {
  const uint64_t begin = at + sizeof(FrameHeader);
  const uint64_t end = begin + bytes;
  for (uint64_t sector = round_up(at + 1, kSectorBytes); sector < end; sector += kSectorBytes) {
    const uint64_t stop = std::min(sector + kSectorBytes, end);
    if (is_zero(records + (sector - begin), stop - sector)) return true;
  }
  return false;
}

}  // namespace

const char* Window::get(uint64_t at, size_t bytes, size_t ahead) {
  if (at < begin_ || at + bytes > begin_ + buffer_.size()) {
    begin_ = round_down(at, kBlockBytes);
    const size_t needed = at - begin_ + bytes;
    buffer_.resize(0);
    buffer_.resize(std::max(needed, std::min(needed + ahead, kReadAheadBytes)));
    file_->read(begin_, &buffer_);
  }
  return buffer_.data() + (at - begin_);
}

std::string Segment::name(uint32_t number) {
  char text[16];
  std::snprintf(text, sizeof text, "%010u.log", number);
  return text;
}

Segment::Segment(const std::string& dir, uint64_t log_id, uint32_t number, const Contents& contents)
    : file_(dir + "/new", BlockFile::Mode::kCreate) {
  header_.magic = kMagic;
  header_.log_id = log_id;
  header_.number = number;
  header_.hard = contents.hard;
  header_.base = contents.base;
  header_.last = contents.last();
  write_header();
  file_.rename(dir + "/" + name(number));
  sdk::sync_dir(dir);
}

Segment::Segment(const std::string& dir, uint32_t number)
    : file_(dir + "/" + name(number), BlockFile::Mode::kOpen) {
  Window window(file_);
  std::memcpy(&header_, window.get(0, sizeof header_, 0), sizeof header_);
  if (header_.magic != kMagic || header_.crc32c != header_checksum(header_) ||
      header_.number != number) {
    throw sdk::Error(KVS_E_CORRUPT, file_.path() + ": the header is damaged");
  }
}

void Segment::write_header() {
  header_.crc32c = header_checksum(header_);
  BlockBuffer block;
  block.resize(sizeof header_);
  std::memcpy(block.data(), &header_, sizeof header_);
  file_.write(0, block);
}

void Segment::close(uint64_t end, bool is_continued) {
  header_.end = end;
  header_.is_continued = is_continued ? 1 : 0;
  write_header();
}

uint64_t Segment::replay(Contents* contents, bool stops, std::string* damage) {
  const bool was_closed = header_.end != 0;
  const uint64_t limit = was_closed ? header_.end : file_.size();
  Window window(file_);
  uint64_t at = kBlockBytes;
  while (at < limit) {
    FrameHeader frame{};
    std::memcpy(&frame, window.get(at, sizeof frame, kReadAheadBytes), sizeof frame);
    const bool is_frame = is_frame_header(frame, at);
    const char* records =
        is_frame ? window.get(at + sizeof frame, frame.records_bytes, kReadAheadBytes) : nullptr;
    if (!is_frame || frame.records_crc32c != crc32c(records, frame.records_bytes)) {
      const bool is_cut = is_frame ? is_torn(at, records, frame.records_bytes)
                                   : is_zero(reinterpret_cast<const char*>(&frame), sizeof frame);
      const uint64_t next = next_frame_after(at);
      if (!was_closed && is_cut && next == 0) break;
      if (damage->empty()) *damage = file_.path() + ": damaged at byte " + std::to_string(at);
      if (stops) break;
      contents->lacks_hard = contents->lacks_end = true;
      if (next == 0) break;
      at = next;
      continue;
    }
    apply_frame(at, {records, frame.records_bytes}, contents);
    last_frame_ = at;
    at = round_up(at + sizeof frame + frame.records_bytes, kFrameUnit);
  }
  return at;
}

bool Segment::is_frame_header(const FrameHeader& frame, uint64_t at) const {
  return frame.log_id == header_.log_id && frame.segment == header_.number && frame.offset == at &&
         frame.crc32c == header_checksum(frame);
}

uint64_t Segment::next_frame_after(uint64_t at) const {
  Window window(file_);
  for (at += kFrameUnit; at + kFrameUnit <= file_.size(); at += kFrameUnit) {
    FrameHeader frame{};
    std::memcpy(&frame, window.get(at, sizeof frame, kReadAheadBytes), sizeof frame);
    if (is_frame_header(frame, at)) return at;
  }
  return 0;
}

BlockBuffer Segment::reopen(uint64_t end) {
  // Rewrite the last frame, because a killed process may have left it only in the page cache.  A
  // sync is not enough: after a failed sync, the kernel considers such pages clean.
  const uint64_t first = round_down(last_frame_, kBlockBytes);
  BlockBuffer blocks;
  blocks.resize(round_up(end, kBlockBytes) - first);
  file_.read(first, &blocks);
  blocks.resize(end - first);  // drop the remains of an interrupted write
  file_.write(first, blocks);
  file_.truncate(round_up(end, kBlockBytes));
  if (header_.end != 0) close(0, false);
  blocks.drop_front(round_down(end, kBlockBytes) - first);
  return blocks;
}

void Segment::apply_frame(uint64_t at, std::string_view records, Contents* contents) const {
  at += sizeof(FrameHeader);
  while (!records.empty()) {
    RecordHeader record{};
    const bool has_header = records.size() >= sizeof record;
    if (has_header) std::memcpy(static_cast<void*>(&record), records.data(), sizeof record);
    if (!has_header || record.data_bytes > records.size() - sizeof record) {
      throw sdk::Error(KVS_E_CORRUPT,
                       file_.path() + ": truncated record at byte " + std::to_string(at));
    }
    if (record.group != 0 || record.kind > RecordKind::kReset) {
      throw sdk::Error(KVS_E_INCOMPATIBLE,
                       file_.path() + " was written by a newer version: upgrade the plugin");
    }
    const size_t size = sizeof record + record.data_bytes;
    if (!contents->apply(record, records.substr(sizeof record, record.data_bytes), header_.number,
                         static_cast<uint32_t>(at))) {
      throw sdk::Error(KVS_E_CORRUPT, file_.path() + ": the record at byte " + std::to_string(at) +
                                          " is inconsistent with earlier records");
    }
    records.remove_prefix(size);
    at += size;
  }
}

}  // namespace kvstore::log_file
