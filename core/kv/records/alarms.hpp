// The active alarms.  Each refuses some commands until an operator clears it.
#pragma once

#include <cstddef>
#include <set>
#include <string>

#include "kv/types.hpp"

namespace kvstore::kv {

using Alarms = std::set<Alarm>;

inline constexpr Bytes kAlarmsKey = "alarms";  // in kTableSystem
inline constexpr size_t kAlarmsOfKindMax = 64;

// Returns "NOSPACE" or "CORRUPT".
const char* alarm_name(Alarm::Kind kind);

std::string encode_alarms(const Alarms& alarms);
Result<Alarms> decode_alarms(Bytes bytes);

// Returns true if some branch of the transaction stores a value.
bool may_grow(const Txn& txn);
// Return the error with which the alarms refuse a transaction, or any command that adds data.
Status check_alarms(const Alarms& alarms, const Txn& txn);
Status check_growth(const Alarms& alarms);

}  // namespace kvstore::kv
