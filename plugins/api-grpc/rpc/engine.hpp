// The engine's calls on behalf of a call's client.  See api/engine.hpp.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "api/writes.hpp"
#include "rpc/call.hpp"

namespace kvstore::grpc {

using api::ReadCost;
using sdk::kInlineValueBytesMax;
using sdk::make_txn;
using sdk::read_options;
using sdk::Reader;

// Returns the caller's identity and deadline.  The deadline is at most 7 s away, as in etcd.
kvs_call engine_call(Call& call);

// Returns false if an item should come without its value of this size.
using HasRoom = std::function<bool(uint64_t bytes)>;

Task<> read(Call& call, kvs_read_options options, api::OnReader fn,
            ReadCost cost = ReadCost::kSmall);
// Waits until a read of this consistency would be possible.  No rate limit applies.
Task<> await_readable(Call& call, uint32_t consistency);
// Delivers at most `limit` items (0: all) with their whole values, large ones included.  `flags` is
// a set of KVS_OP_KEYS_ONLY and KVS_OP_REVERSE.  `on_item` must not use the reader.  A long scan
// throws if the call is no longer active.
void scan_all(const Call& call, const Reader& reader, kvs_range range, uint32_t flags,
              uint64_t limit, const std::function<void(const kvs_item&)>& on_item,
              const HasRoom& has_room = nullptr);
// The same for approximately the first MiB.  Returns the cursor of the rest, or "" at the end.
std::string scan_step(const Call& call, const Reader& reader, const kvs_range& range,
                      uint32_t flags, uint64_t limit,
                      const std::function<void(const kvs_item&)>& on_item,
                      const HasRoom& has_room = nullptr);

// Waits until this node has applied the transactions that it has completed.  A follower gets their
// results from the leader before that.  Gives up after a second, or if too many reads are waiting.
Task<> catch_up(Call& call);
// Returns the revision that this node has applied, after catch_up().
Task<uint64_t> local_revision(Call& call);
// Throws if auth is on and the client is not a user.
Task<> authenticate_client(Call& call);
// Throws if a client with an identity may not read the range.  The engine may report that only
// after a watch has opened.
Task<> authorize_watch(Call& call, kvs_range range);
// Returns the large value that `key` had at `revision`, after waiting until this node has it.
Task<std::string> read_value(Call& call, std::string_view key, uint64_t revision);

// Returns the node's metrics.
Task<> collect_metrics(Call& call, std::string* text);

// Stands for the caller if the plugin itself needs the result, not the client of the call.
inline constexpr std::optional<kvs_call> kOwnCall;
extern const nlohmann::json kNoArguments;

// Runs a verb of VERBS.md.
Task<nlohmann::json> control(Call& call, std::optional<kvs_call> options, const char* verb,
                             const nlohmann::json& request = kNoArguments);
Task<nlohmann::json> control(Call& call, const char* verb,
                             const nlohmann::json& request = kNoArguments);

// Updates call.node() if it is older than 250 ms, or if the node could not serve then.  Asks only
// this node.
Task<> refresh_node(Call& call);

}  // namespace kvstore::grpc
