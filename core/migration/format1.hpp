// Converts a state of data format 1 to the current format. README.md describes the old records.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "base/bytes.hpp"
#include "base/status.hpp"
#include "kv/records/record.hpp"
#include "kv/store.hpp"

namespace kvstore::migration {

// Returns the links of a version whose predecessors are compacted. No search follows them, so each
// names the earliest revision that its version can have had.
std::string unreachable_links(const kv::Record& version);

// Returns true if this value of kv::kMachineKey belongs to a state of format 1.
bool is_format1_machine(Bytes machine);
// Returns true if the state has format 1. A state without any write has every format.
Result<bool> has_format1(kv::View& view);

using PairSink = std::function<Status(uint32_t table, std::string key, std::string value)>;

// Passes every pair of the converted state to `sink` once, in no particular order. The new state
// has the lowest feature level. Needs 16 bytes of memory for each change in the history.
// Errors: those of the view and the sink; CORRUPT if a record is malformed or missing.
Status convert_format1(kv::View& view, const PairSink& sink);

}  // namespace kvstore::migration
