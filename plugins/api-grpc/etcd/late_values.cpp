#include "etcd/late_values.hpp"

#include <algorithm>
#include <memory>
#include <random>
#include <utility>
#include <vector>

namespace kvstore::grpc::etcd {
namespace {

// Both are aligned, so that the encoded marker is a prefix of each encoded placeholder.
constexpr size_t kMarkerBytes = 5 * RangeFormat::kValueAlignment;
constexpr size_t kPlaceholderBytes = kMarkerBytes + 4 * RangeFormat::kValueAlignment;
// The memory of an entry of values_, apart from its key.
constexpr uint64_t kLateValueBytes = 160;
// A smaller value is cheaper to copy than to replace.
constexpr uint64_t kMovedValueBytesMin = 1 << 10;
// A response may always hold this much.
constexpr uint64_t kHeldBytesMin = 8 << 10;
constexpr uint64_t kLatePieceBytesMax = 1 << 20;
constexpr size_t kHeldReadersMax = 4;

}  // namespace

// The encoding doubles a response, and a connection gets only half of the free memory.
bool LateValues::has_room(uint64_t bytes) const {
  const uint64_t limit = call_.context().options.max_memory_bytes;
  const uint64_t own = call_.reserved_bytes() + bytes;
  return bytes <= 2 * kLateValueBytes || own <= kHeldBytesMin ||
         (own <= limit / 16 && call_.context().memory_bytes + bytes <= limit / 4);
}

void LateValues::defer(mvccpb::KeyValue* item, uint64_t value_bytes, uint64_t revision) {
  if (marker_.empty()) {
    std::random_device random;
    while (marker_.size() < kMarkerBytes) marker_.push_back(static_cast<char>(random()));
  }
  if (has_steps_ && !reads_.empty() &&
      static_cast<uint64_t>(item->mod_revision()) <= reads_.begin()->first)
    revision = reads_.begin()->first;
  call_.reserve_memory(kLateValueBytes + item->key().size());
  reads_.try_emplace(revision, call_, read_options(KVS_READ_STALE, revision), ReadCost::kScan);
  item->set_value(add_placeholder({item->key(), revision, value_bytes}));
}

std::string LateValues::add_placeholder(Value value) {
  std::string placeholder = marker_ + std::to_string(values_.size());
  placeholder.resize(kPlaceholderBytes);
  values_[encoded(placeholder)] = std::move(value);
  return placeholder;
}

// Moves the large values out of the message, so that encoding it does not copy them.
void LateValues::hold_values(Message* message) {
  const google::protobuf::Reflection& reflection = *message->GetReflection();
  if (auto* const item = google::protobuf::DynamicCastToGenerated<mvccpb::KeyValue>(message)) {
    const uint64_t bytes = item->value().size();
    if (bytes < kMovedValueBytesMin) return;
    return item->set_value(add_placeholder({{}, 0, bytes, std::move(*item->mutable_value())}));
  }
  std::vector<const google::protobuf::FieldDescriptor*> fields;
  reflection.ListFields(*message, &fields);
  for (const auto* field : fields) {
    if (field->message_type() == nullptr) continue;
    if (!field->is_repeated()) hold_values(reflection.MutableMessage(message, field));
    for (int i = 0; field->is_repeated() && i < reflection.FieldSize(*message, field); ++i)
      hold_values(reflection.MutableRepeatedMessage(message, field, i));
  }
}

// A piece would take as much memory, but without a slot it could follow a compaction.
void LateValues::fill_if_small(const Reader& reader, Items* items) {
  uint64_t bytes = filled_bytes_;
  for (const mvccpb::KeyValue& item : *items) {
    if (is_deferred(item.value())) bytes += values_.at(encoded(item.value())).bytes;
  }
  if (bytes == filled_bytes_ || bytes > std::min(call_.piece_bytes(), kLatePieceBytesMax)) return;
  filled_bytes_ = bytes;
  call_.charge_piece(bytes);
  for (mvccpb::KeyValue& item : *items) {
    if (is_deferred(item.value())) item.set_value(reader.value(item.key()));
  }
}

void LateValues::keep(Reader* reader) {
  if (reads_.empty() || held_revisions_.size() == kHeldReadersMax) return;
  if (const auto found = reads_.find(reader->revision()); found != reads_.end()) {
    held_revisions_.insert(found->first);
    found->second.adopt(reader);
  }
}

Task<> LateValues::send(Message* response) {
  return values_.empty() ? call_.send_one(*response) : send_pieces(response);
}

std::string LateValues::encoded(std::string_view value) const {
  std::string out;
  format_.append_value(value, &out);
  return out;
}

size_t LateValues::find_placeholder(size_t from) const {
  return std::min(text_.find(encoded(marker_), from), text_.size());
}

const LateValues::Value& LateValues::value_at(size_t placeholder) const {
  return values_.at(text_.substr(placeholder, format_.encoded_value_bytes(kPlaceholderBytes)));
}

// A limit may have removed some of the placeholders from the response.
void LateValues::encode(Message* response) {
  hold_values(response);
  std::unique_ptr<Message> taken(response->New());
  response->GetReflection()->Swap(response, taken.get());
  text_ = format_.encode(std::move(taken), [this](std::string_view field) -> uint64_t {
    return is_deferred(field) ? values_.at(encoded(field)).bytes : field.size();
  });
  position_.placeholder = find_placeholder(0);
  rest_bytes_ = text_.size();
  held_bytes_ = text_.capacity();
  const size_t placeholder_bytes = format_.encoded_value_bytes(kPlaceholderBytes);
  decltype(values_) used;
  for (size_t at = position_.placeholder; at != text_.size(); at = find_placeholder(at + 1)) {
    const std::string placeholder = text_.substr(at, placeholder_bytes);
    used.insert(values_.extract(placeholder));
    const Value& value = used.at(placeholder);
    if (value.held.empty()) stored_end_ = at + 1;
    rest_bytes_ += format_.encoded_value_bytes(value.bytes) - placeholder_bytes;
    held_bytes_ += kLateValueBytes + value.key.size() + value.held.size();
  }
  values_ = std::move(used);
}

Task<> LateValues::send_pieces(Message* response) {
  std::string piece;
  const auto prepare = [&] { encode(response); };
  const auto read_piece = [&](const Reader& reader) {
    piece = next_piece(&reader);
    return needs_readers() && held_revisions_.contains(reader.revision());
  };
  const auto release = [this] {
    for (auto& [revision, read] : reads_) read.release();
  };
  try {
    co_await run_blocking(call_, prepare);
  } catch (const Status& status) {
    // RESOURCE_EXHAUSTED would say that nothing was written.
    if (!call_.may_have_written()) throw;
    throw Status(Code::kUnavailable, "the write has taken effect, but " + status.message);
  }
  // From here on the client sets the pace, so the memory counts for its connection.
  call_.release_memory();
  call_.check_room(held_bytes_);
  call_.charge_piece(held_bytes_);
  if (!needs_readers()) release();
  while (rest_bytes_ != 0) {
    co_await await_client(call_, release);
    if (!needs_readers() || !value_at(position_.placeholder).held.empty()) {
      piece = next_piece(nullptr);
    } else {
      HeldRead& read = reads_.at(value_at(position_.placeholder).revision);
      try {
        co_await read.step(read_piece);
      } catch (EngineError& error) {
        error.may_have_committed = call_.may_have_written();
        // The client may not have named this revision, and must repeat the read.
        if (error.may_have_committed || error.status != KVS_E_COMPACTED) throw;
        throw Status(Code::kUnavailable, "the values were compacted before they could be sent");
      }
    }
    rest_bytes_ -= piece.size();
    call_.send_piece({}, std::exchange(piece, {}), rest_bytes_);
    call_.charge_piece(held_bytes_);
  }
}

// Stops at a value of another revision.  After an exception, the call can be repeated.
std::string LateValues::next_piece(const Reader* reader) {
  const uint64_t bytes = std::min(call_.piece_bytes(), kLatePieceBytesMax);
  Position at = position_;
  std::string out, part;
  out.reserve(std::min(format_.encoded_value_bytes(bytes), rest_bytes_));
  while (at.text != text_.size() && out.size() + RangeFormat::kValueAlignment <= bytes) {
    const uint64_t room = bytes - out.size();
    if (const size_t count = std::min<size_t>(at.placeholder - at.text, room); count != 0) {
      out.append(text_, at.text, count);
      at.text += count;
      continue;
    }
    const Value& value = value_at(at.placeholder);
    const uint64_t part_bytes = room - room % RangeFormat::kValueAlignment;
    if (!value.held.empty()) {
      part.assign(value.held, at.value_offset, part_bytes);
    } else if (reader != nullptr && value.revision == reader->revision()) {
      part.clear();
      reader->read_value(value.key, at.value_offset, part_bytes, &part);
    } else {
      break;
    }
    if (part.empty()) throw EngineError(KVS_E_CORRUPT, "a value is shorter than its recorded size");
    format_.append_value(part, &out);
    at.value_offset += part.size();
    if (at.value_offset < value.bytes) continue;
    const size_t end = at.text + format_.encoded_value_bytes(kPlaceholderBytes);
    at = {end, find_placeholder(end)};
  }
  position_ = at;
  call_.charge_piece(held_bytes_ + out.capacity());
  return out;
}

}  // namespace kvstore::grpc::etcd
