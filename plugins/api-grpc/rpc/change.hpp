// Changes that a watch has received.  Watches of the same keys share their bytes.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <vector>

#include <kvstore/abi/api.h>

#include <etcd/mvcc.pb.h>

namespace kvstore::grpc {

// The value stays empty if the item omits it (item.value.len < item.value_bytes).
void to_key_value(const kvs_item& item, mvccpb::KeyValue* out);
// Returns the memory that the result of to_key_value() takes.
inline uint64_t key_value_bytes(const kvs_item& item) {
  return sizeof(mvccpb::KeyValue) + 2 * sizeof(std::string) + item.key.len + item.value.len;
}

// A kvs_item that owns its key and value.
class OwnedItem {
 public:
  explicit OwnedItem(const kvs_item& item);
  // Supplies the value that `item` lacks.
  OwnedItem(const kvs_item& item, std::string value);
  OwnedItem(const OwnedItem&) = delete;

  // Returns the memory that a shared copy of `item` takes.
  static uint64_t bytes_for(const kvs_item& item) {
    constexpr uint64_t kControlBlockBytes = 16;
    return kControlBlockBytes + sizeof(kvs_item) + key_value_bytes(item);
  }

  // The result refers to this object.
  const kvs_item& view() const { return item_; }
  // Responses can borrow this instead of copying the value.
  const mvccpb::KeyValue& message() const { return message_; }
  bool lacks_value() const { return item_.value.len < item_.value_bytes; }

 private:
  mvccpb::KeyValue message_;
  kvs_item item_;
};
using SharedItem = std::shared_ptr<const OwnedItem>;

struct Change {
  uint64_t revision;
  bool is_delete;
  bool has_more;    // further changes of this revision follow
  SharedItem now;   // for a delete: only the key and mod_revision
  SharedItem prev;  // with KVS_WATCH_PREV, unless it is large and was compacted
};

// Finds the items that another watch has copied and still holds.  [any-thread]
class RecentChanges {
 public:
  void append(std::span<const kvs_event> events, std::vector<Change>* out);

 private:
  struct Slot {
    uint64_t revision = 0;
    std::weak_ptr<const OwnedItem> now, prev;
  };

  std::mutex mutex_;
  std::array<Slot, 2048> slots_;  // by a hash of revision and key; a collision only costs a copy
};

}  // namespace kvstore::grpc
