// Keeps the values of a large response in the store until it is their turn to be sent.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include <etcd/kv.pb.h>

#include "etcd/held_read.hpp"
#include "rpc/range_format.hpp"

namespace kvstore::grpc::etcd {

// The response is built and encoded with a placeholder for each such value, so it may have any
// shape and order.  Its keys stay in memory.  RangeEncoder avoids that too, for lists in key order.
class LateValues {
 public:
  using Items = google::protobuf::RepeatedPtrField<mvccpb::KeyValue>;

  explicit LateValues(Call& call) : call_(call), format_(call.range_format()) {}
  LateValues(const LateValues&) = delete;
  ~LateValues() { call_.charge_piece(0); }

  // For items that come from a series of revisions.  The reader of the first then serves all that
  // have not changed since.
  void expect_steps() { has_steps_ = true; }

  // ---- [work pool]

  // Returns true if the response should hold this many further bytes itself.
  bool has_room(uint64_t bytes) const;
  // Gives a placeholder to an item that was read at `revision`, without its value of this size.
  void defer(mvccpb::KeyValue* item, uint64_t value_bytes, uint64_t revision);
  // Returns true if the value of an item is a placeholder.
  bool is_deferred(std::string_view field) const {
    return !marker_.empty() && field.starts_with(marker_);
  }
  // Replaces the placeholders of a finished range with their values, if those fit into one piece.
  void fill_if_small(const Reader& reader, Items* items);
  // Takes over the reader if defer() needs it, so that no compaction removes the values.
  // A response keeps only a few readers.
  void keep(Reader* reader);

  // ---- On the event loop

  // Sends the only response of the call, and may clear it.
  Task<> send(Message* response);

 private:
  struct Value {
    std::string key;
    uint64_t revision, bytes;
    std::string held{};  // the value, unless it is read from the store
  };
  struct Position {
    size_t text = 0;            // the next byte of text_
    size_t placeholder = 0;     // the next one at or after it, or the end
    uint64_t value_offset = 0;  // within its value
  };

  std::string encoded(std::string_view value) const;
  size_t find_placeholder(size_t from) const;
  const Value& value_at(size_t placeholder) const;
  bool needs_readers() const { return position_.placeholder < stored_end_; }
  std::string add_placeholder(Value value);
  void hold_values(Message* message);
  void encode(Message* response);
  Task<> send_pieces(Message* response);
  std::string next_piece(const Reader* reader);

  Call& call_;
  const RangeFormat& format_;
  bool has_steps_ = false;
  std::string marker_;  // begins each placeholder; secret, so that no stored value imitates one
  std::map<std::string, Value, std::less<>> values_;  // by the encoded placeholder
  std::map<uint64_t, HeldRead> reads_;                // by revision
  std::string text_;                                  // the encoded response
  Position position_;
  size_t stored_end_ = 0;  // follows the last placeholder whose value is read from the store
  uint64_t rest_bytes_ = 0;
  uint64_t filled_bytes_ = 0;          // the values that fill_if_small() has read
  uint64_t held_bytes_ = 0;            // the memory of text_ and values_
  std::set<uint64_t> held_revisions_;  // whose readers are kept
};

}  // namespace kvstore::grpc::etcd
