#include "rpc/change.hpp"

#include <string_view>
#include <utility>

#include <kvstore/sdk/slice.hpp>

namespace kvstore::grpc {
namespace {

// Returns the item in `slot` if it has the same key, and otherwise puts a copy there.
SharedItem share(const kvs_item& item, std::weak_ptr<const OwnedItem>* slot) {
  SharedItem shared = slot->lock();
  if (shared == nullptr || sdk::view(shared->view().key) != sdk::view(item.key))
    *slot = shared = std::make_shared<OwnedItem>(item);
  return shared;
}

}  // namespace

void to_key_value(const kvs_item& item, mvccpb::KeyValue* out) {
  out->set_key(item.key.data, item.key.len);
  if (item.value.len != 0) out->set_value(item.value.data, item.value.len);
  out->set_create_revision(static_cast<int64_t>(item.create_revision));
  out->set_mod_revision(static_cast<int64_t>(item.mod_revision));
  out->set_version(static_cast<int64_t>(item.version));
  out->set_lease(static_cast<int64_t>(item.lease));
}

OwnedItem::OwnedItem(const kvs_item& item) : OwnedItem(item, std::string(sdk::view(item.value))) {}

OwnedItem::OwnedItem(const kvs_item& item, std::string value) : item_(item) {
  item_.value = {};
  to_key_value(item_, &message_);
  message_.set_value(std::move(value));
  item_.key = sdk::slice(message_.key());
  item_.value = sdk::slice(message_.value());
}

// A revision has at most one change per key.
void RecentChanges::append(std::span<const kvs_event> events, std::vector<Change>* out) {
  std::lock_guard lock(mutex_);
  for (const kvs_event& event : events) {
    const size_t hash = std::hash<std::string_view>()(sdk::view(event.now.key)) + event.revision;
    Slot& slot = slots_[hash % slots_.size()];
    if (slot.revision != event.revision) slot = {event.revision, {}, {}};
    out->push_back({event.revision, event.kind == KVS_EVENT_DELETE,
                    (event.flags & KVS_EVENT_MORE) != 0, share(event.now, &slot.now),
                    event.prev != nullptr ? share(*event.prev, &slot.prev) : nullptr});
  }
}

}  // namespace kvstore::grpc
