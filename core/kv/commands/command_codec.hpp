// Encoding of commands (for kCommand entries) and results (for forwarded responses).
#pragma once

#include <cstdint>
#include <string>

#include "base/codec.hpp"
#include "kv/types.hpp"

namespace kvstore::kv {

// Layout: format u8, leader_time_ms u64, kind u8, payload.  The time is zero until stamp_time().
// The caller is included unless it is anonymous.
std::string encode_command(const Command& command, const auth::Caller& caller = {});
// Encodes only the kind and payload, which stay the same when a command is proposed again.
std::string encode_txn(const Txn& txn);
// Sets the leader's log time in an encoded command, before it is proposed.
void stamp_time(std::string* encoded, uint64_t leader_time_ms);
// Sets the leader's Unix time in an encoded command that records it, and
// ignores other commands.  This adds 8 bytes.  A time of 0 removes an earlier one.
void stamp_unix_time(std::string* encoded, uint64_t unix_time_ms);

struct DecodedCommand {
  uint64_t leader_time_ms = 0;
  Command command;
  auth::Caller caller;
  uint64_t unix_time_ms = 0;  // 0: not stamped
};
// CORRUPT for malformed bytes, UNSUPPORTED for a format or kind of a newer version (a node must
// stop there, never skip it).
Result<DecodedCommand> decode_command(Bytes bytes);

// These inspect an encoded command, which is cheaper than decoding it.
bool is_checkpoint(Bytes encoded);
bool is_mirror_command(Bytes encoded);
bool is_rules_change(Bytes encoded);
bool is_txn(Bytes encoded);
// Returns the revision of a watchable Compact, or 0 for any other command.
uint64_t watchable_compaction(Bytes encoded);
// Returns the level of a RaiseLevel, or 0 for any other command.
uint32_t raised_level(Bytes encoded);

// A caller's encoding, which requests between nodes also use.
void put_caller(Encoder* e, const auth::Caller& caller);
auth::Caller take_caller(Decoder* d);

std::string encode_result(const CommandResult& result);
Result<CommandResult> decode_result(Bytes bytes);
// The revision of an encoded result: cheaper than decoding it.
Result<uint64_t> revision_of_result(Bytes encoded);

}  // namespace kvstore::kv
