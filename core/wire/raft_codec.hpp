// Encoding and decoding of Raft messages.
#pragma once

#include <cstdint>
#include <vector>

#include "base/bytes.hpp"
#include "base/status.hpp"
#include "raft/message.hpp"

namespace kvstore::wire {

// A message as a gather list: a header, then the entries' data without a copy.
struct EncodedMessage {
  std::vector<SharedBytes> parts;
  size_t bytes = 0;
};

EncodedMessage encode_message(const raft::Message& message);

// Decodes untrusted bytes.  Returns CORRUPT, with the reason, unless:
// - Every count and length fits the input.
// - The entries are contiguous and start after `log`.
// - Their terms never decrease and do not exceed the message's term.
// - Every entry's checksum is correct.
// The entries' data are slices of `payload` and keep it alive.
Result<raft::Message> decode_message(const SharedBytes& payload);

}  // namespace kvstore::wire
