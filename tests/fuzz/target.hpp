// One decoder under test: a function over arbitrary bytes that aborts when a property does not
// hold.
//
// Targets check with KVS_ASSERT that:
// * accepted input encodes back to the same or equivalent bytes
// * rejected input comes with a reason
// * the size of the result is bounded by the size of the input
// * the result does not depend on how the input is split
#pragma once

#include <span>
#include <string>
#include <vector>

#include "base/assert.hpp"
#include "base/bytes.hpp"
#include "base/status.hpp"

namespace kvstore::fuzz {

using Seeds = std::vector<std::string>;

struct Target {
  const char* name;
  void (*run)(Bytes input);
  // Valid inputs, made by the real encoders.
  void (*seeds)(Seeds* out);
  // The number of mutations that CTest runs.  They should take at most a second.
  uint64_t mutations = 20'000;
};

// One list per library whose decoders are reached.
std::span<const Target> wire_targets();
std::span<const Target> kv_targets();
std::span<const Target> node_targets();
std::span<const Target> host_targets();
std::span<const Target> http_text_targets();
std::span<const Target> http_server_targets();
std::span<const Target> grpc_targets();
std::span<const Target> thrift_targets();
std::span<const Target> storage_targets();
std::span<const Target> client_targets();
std::span<const Target> etcd_targets();

// Returns the targets of all libraries.
std::vector<Target> all_targets();
// Returns null for an unknown name.
const Target* find_target(Bytes name);

// Every error must have a message.
inline void assert_says_why(const Status& status) {
  KVS_ASSERT(!status.ok());
  KVS_ASSERT(!status.message().empty());
}

// Consumes the first input byte and returns a number below `count`, or 0 if the input is empty.
inline unsigned take_choice(Bytes* input, unsigned count) {
  if (input->empty()) return 0;
  const auto byte = static_cast<unsigned char>(input->front());
  input->remove_prefix(1);
  return byte % count;
}

}  // namespace kvstore::fuzz
