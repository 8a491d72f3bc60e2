#include "runtime/auth/session_table.hpp"

#include <algorithm>

#include "base/codec.hpp"

namespace kvstore::node::runtime {

uint64_t SessionTable::expires_ms(uint64_t id) const {
  std::lock_guard lock(mutex_);
  const auto found = positions_.find(id);
  return found == positions_.end() ? 0 : entries_.at(found->second).expires_ms;
}

void SessionTable::extend(const Entry& entry) {
  std::lock_guard lock(mutex_);
  if (const auto known = positions_.find(entry.id); known != positions_.end()) {
    if (entries_.at(known->second).expires_ms >= entry.expires_ms) return;
    erase(known->second);
  } else if (entries_.size() == kSessionsMax) {
    const auto count = [](const auto& user) { return user.second.size(); };
    erase(*std::ranges::max_element(users_, {}, count)->second.begin());
  }
  entries_[++last_position_] = entry;
  positions_[entry.id] = last_position_;
  users_[entry.user].insert(last_position_);
}

void SessionTable::expire(uint64_t wall_ms) {
  std::lock_guard lock(mutex_);
  while (!entries_.empty() && entries_.begin()->second.expires_ms <= wall_ms)
    erase(entries_.begin()->first);
}

void SessionTable::erase(uint64_t position) {
  const Entry entry = entries_.extract(position).mapped();
  positions_.erase(entry.id);
  users_[entry.user].erase(position);
  if (users_[entry.user].empty()) users_.erase(entry.user);
}

SessionStore::Changes SessionTable::changes_after(uint64_t position) const {
  std::lock_guard lock(mutex_);
  Changes changes;
  Encoder e(&changes.encoded);
  auto next = entries_.upper_bound(position);
  for (size_t count = 0; next != entries_.end() && count < kChangesMax; ++next, ++count) {
    e.u64(next->second.id);
    e.u64(next->second.user);
    e.u64(next->second.expires_ms);
    changes.position = next->first;
  }
  return changes;
}

bool SessionTable::merge(Bytes encoded) {
  constexpr size_t kEntryBytes = 3 * sizeof(uint64_t);
  if (encoded.size() % kEntryBytes != 0 || encoded.size() > kChangesMax * kEntryBytes) return false;
  for (Decoder d(encoded); !d.done();) extend({d.u64(), d.u64(), d.u64()});
  return true;
}

}  // namespace kvstore::node::runtime
