// The encoding is described in https://protobuf.dev/programming-guides/encoding.
#include "response.hpp"

#include <algorithm>
#include <initializer_list>
#include <stdexcept>
#include <utility>

namespace kvstore::bench {
namespace {

constexpr uint64_t kWireVarint = 0;
constexpr uint64_t kWireBytes = 2;

constexpr uint64_t path(Method method, std::initializer_list<uint64_t> fields) {
  uint64_t result = static_cast<uint64_t>(method) + 1;  // not 0, so that paths are unique
  for (const uint64_t field : fields) result = result << 8 | field;
  return result;
}

void require(bool valid) {
  if (!valid) throw std::runtime_error("a response is not a valid message of etcd's API");
}

}  // namespace

std::string describe(const Response& response) {
  if (!response.error.empty()) return response.error;
  using std::to_string;
  return "unexpected response: revision " + to_string(response.revision) + ", items " +
         to_string(response.items) + ", count " + to_string(response.count) + ", value bytes " +
         to_string(response.value_bytes) + ", mod_revision " + to_string(response.mod_revision) +
         (response.canceled ? ", canceled" : "");
}

ResponseParser::ResponseParser(Method method) : path_(path(method, {})) {}

std::optional<Response> ResponseParser::parse(std::string_view& input) {
  while (!input.empty()) {
    const auto byte = static_cast<uint8_t>(input.front());
    const size_t step = std::clamp<size_t>(skip_bytes_, 1, input.size());
    if (is_in_key_ && skip_bytes_ > 0) response_.last_key.append(input.substr(0, step));
    input.remove_prefix(step);
    position_ += step;
    if (skip_bytes_ > 0) {
      skip_bytes_ -= step;
    } else if (ends_.empty()) {
      number_ = number_ << 8 | byte;
      if (position_ < kMessagePrefixBytes) continue;
      ends_.push_back(position_ + std::exchange(number_, 0));
    } else {
      if (shift_ >= 64) throw std::runtime_error("a response has a varint of more than ten bytes");
      number_ |= uint64_t{byte & 127U} << shift_;
      shift_ = byte < 128 ? 0 : shift_ + 7;
      if (shift_ == 0) handle_varint(std::exchange(number_, 0));
    }
    while (position_ == ends_.back()) {
      require(tag_ == 0 && shift_ == 0);
      ends_.pop_back();
      if (ends_.empty()) {
        position_ = 0;
        return std::exchange(response_, {});
      }
      path_ >>= 8;
    }
  }
  return std::nullopt;
}

void ResponseParser::handle_varint(uint64_t value) {
  if (tag_ == 0) {
    tag_ = value;
    return;
  }
  const uint64_t wire_type = tag_ & 7;
  const uint64_t field = path_ << 8 | std::min<uint64_t>(std::exchange(tag_, 0) >> 3, 255);
  const bool is_nested = handle_field(field, value);
  if (wire_type == kWireVarint) return;
  require(wire_type == kWireBytes && value <= ends_.back() - position_);
  if (is_nested) {
    path_ = field;
    ends_.push_back(position_ + value);
  } else {
    skip_bytes_ = value;
    is_in_key_ = field == path(Method::kRange, {2, 1});
    if (is_in_key_) response_.last_key.clear();
  }
}

bool ResponseParser::handle_field(uint64_t field, uint64_t value) {
  using enum Method;
  switch (field) {
    case path(kPut, {1}):  // header
    case path(kRange, {1}):
    case path(kTxn, {1}):
    case path(kWatch, {1}):
    case path(kTxn, {3}):        // responses
    case path(kTxn, {3, 1}):     // responses.response_range
    case path(kTxn, {3, 1, 2}):  // responses.response_range.kvs
    case path(kWatch, {11, 2}):  // events.kv
    case path(kWatch, {11, 3}):  // events.prev_kv
      return true;
    case path(kRange, {2}):   // kvs
    case path(kWatch, {11}):  // events
      ++response_.items;
      is_in_deletion_ = false;
      return true;
    case path(kWatch, {11, 1}):  // events.type
      is_in_deletion_ = value != 0;
      break;
    case path(kPut, {1, 3}):
    case path(kRange, {1, 3}):
    case path(kTxn, {1, 3}):
    case path(kWatch, {1, 3}):
      response_.revision = value;
      break;
    case path(kRange, {2, 3}):
    case path(kTxn, {3, 1, 2, 3}):
    case path(kWatch, {11, 2, 3}):
      response_.mod_revision = value;
      if (!is_in_deletion_) response_.checksum += value;
      break;
    case path(kWatch, {11, 3, 3}):
      response_.checksum -= value;
      break;
    case path(kRange, {2, 5}):
    case path(kWatch, {11, 2, 5}):
    case path(kWatch, {11, 3, 5}):
      response_.value_bytes += value;
      break;
    case path(kRange, {3}):
      response_.more = value != 0;
      break;
    case path(kRange, {4}):
      response_.count = value;
      break;
    case path(kTxn, {2}):
      response_.succeeded = value != 0;
      break;
    case path(kWatch, {3}):
      response_.created = value != 0;
      break;
    case path(kWatch, {4}):
      response_.canceled = value != 0;
      break;
  }
  return false;
}

}  // namespace kvstore::bench
