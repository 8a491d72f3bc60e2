#include "contents.hpp"

#include <cstring>

namespace kvstore::log_file {

kvs_log_id Contents::last() const {
  if (places.empty()) return base;
  return {places.back().term, base.index + places.size()};
}

uint64_t Contents::term(uint64_t index) const {
  return index == base.index ? base.term : place(index).term;
}

void Contents::make_unreadable(const kvs_log_id& end) {
  places.assign(end.index - base.index, Place{});
  if (!places.empty()) places.back().term = end.term;
}

// Prepares for a record that follows missed ones.  Returns true if nothing else is to be done.
bool Contents::apply_after_gap(const RecordHeader& record) {
  // A missed reset may have moved the log very far.
  constexpr uint64_t kMissedEntriesMax = 16 << 20;
  if (record.kind == RecordKind::kBase) {
    places.clear();
    base = {record.term, record.index};
  } else if (record.kind == RecordKind::kEntry && record.index > base.index &&
             record.index <= last().index + kMissedEntriesMax) {
    make_unreadable({0, record.index - 1});
    lacks_end = false;
  } else if (record.kind == RecordKind::kReset) {
    lacks_end = false;
  }
  return lacks_end && record.kind != RecordKind::kHardState;
}

bool Contents::apply(const RecordHeader& record, std::string_view data, uint32_t segment,
                     uint32_t offset) {
  if (lacks_end && apply_after_gap(record)) return true;
  const kvs_log_id end = last();
  switch (record.kind) {
    case RecordKind::kHardState:
      if (data.size() != sizeof hard.commit) return false;
      lacks_hard = false;
      hard.term = record.term;
      hard.voted_for = record.index;
      std::memcpy(&hard.commit, data.data(), sizeof hard.commit);
      return true;
    case RecordKind::kTruncate:
      if (record.index <= base.index || record.index > end.index + 1) return false;
      places.resize(record.index - base.index - 1);
      return true;
    case RecordKind::kEntry:
      if (record.index != end.index + 1 || record.term < end.term) return false;
      places.push_back({record.term, segment, offset, record.data_bytes});
      return true;
    case RecordKind::kBase:
      if (record.index <= base.index || record.index > end.index) return false;
      places.erase(places.begin(),
                   places.begin() + static_cast<std::ptrdiff_t>(record.index - base.index));
      base = {record.term, record.index};
      return true;
    case RecordKind::kReset:
      places.clear();
      base = {record.term, record.index};
      return true;
  }
  return false;
}

}  // namespace kvstore::log_file
