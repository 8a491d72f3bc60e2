// The engine's calls as coroutines.
//
// All of them throw EngineError.  They ignore the cancellation of the call, so that a handler can
// still clean up.  A callback runs on another thread while the handler is suspended.  It may use
// the handler's variables, and its exception is thrown in the handler.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include <kvstore/abi/api.h>
#include <kvstore/sdk/slice.hpp>

#include <nlohmann/json_fwd.hpp>

#include "rpc/call.hpp"

namespace kvstore::grpc {

// Larger values are written with upload(), and kvs_item.value does not contain them.
inline constexpr uint64_t kInlineValueBytesMax = 1 << 20;

// Throws EngineError unless `status` is OK.
void check(kvs_status status, const kvs_error& error);

// Returns the caller's identity and deadline.  The deadline is at most 7 s away, as in etcd.
kvs_call engine_call(Call& call);

// Returns true if the client has sent a credential or a certificate.  Otherwise the engine allows
// it either every key or none.
bool has_identity(Call& call);
// Gives an UNAUTHENTICATED error without a code the one that follows from the client's credential.
void add_access_code(Call& call, EngineError* error);

// Returns the first key above all keys with this prefix, or an empty string if there is none.
std::string end_of_prefix(std::string_view prefix);

// A consistent view of the store.  Its methods may block on the disk.
class Reader {
 public:
  using OnItem = std::function<void(const kvs_item&)>;

  Reader(const Call& call, kvs_reader* reader)
      : call_(call), engine_(*call.context().engine), reader_(reader) {}
  Reader(const Reader&) = delete;
  ~Reader() { engine_.read_close(reader_); }

  // Returns the revision being read.
  uint64_t revision() const;
  // Delivers at most `limit` items (0: all) with their whole values, large ones included.  `flags`
  // is a set of KVS_OP_KEYS_ONLY and KVS_OP_REVERSE.  `on_item` must not use the reader.  A long
  // scan throws if the call is no longer active.
  void scan(kvs_range range, uint32_t flags, uint64_t limit, const OnItem& on_item) const;
  uint64_t count(const kvs_range& range) const;
  // Throws unless the user may read the whole range.
  void check_readable(const kvs_range& range) const;
  // Returns the value of a key that exists.
  std::string value(std::string_view key) const;
  kvs_reader* handle() const { return reader_; }

 private:
  const Call& call_;
  const kvs_engine& engine_;
  kvs_reader* const reader_;
};

// A scan waits for its turn in the ScanQueue, and throws instead if its call is no longer active.
enum class ReadCost : uint8_t { kSmall, kScan };

// `consistency` is a KVS_READ_*.  Revision 0 is the latest.
kvs_read_options read_options(uint32_t consistency, uint64_t revision = 0);
// Opens a reader and runs `fn` on the work pool.  A revision that does not exist yet has the code
// "future_revision".
Task<> read(Call& call, kvs_read_options options, std::function<void(const Reader&)> fn,
            ReadCost cost = ReadCost::kSmall);
// Like read(), but stores the reader before it runs `fn`, and leaves it open.
Task<> open_reader(Call& call, kvs_call caller, kvs_read_options options,
                   std::optional<Reader>* reader, const std::function<void()>& fn,
                   ReadCost cost = ReadCost::kSmall);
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

// Runs `fn` on the work pool.
Task<> run_blocking(Call& call, std::function<void()> fn);

// Returns a transaction that refers to the arguments.
kvs_txn make_txn(std::span<const kvs_compare> compares, std::span<const kvs_op> then_ops,
                 std::span<const kvs_op> else_ops);
// Runs a transaction.  If it succeeds, `on_result` runs on a host thread and must not block.
Task<> transact(Call& call, kvs_call options, const kvs_txn& txn,
                std::function<void(const kvs_result&)> on_result);

// Throws if the caller may not write `key`, or `reads` it and may not.  Call it before a large
// value is replicated.
Task<> check_writable(Call& call, kvs_call caller, std::string_view key, bool reads);

// Keep it until the transaction that uses it has completed.
using Upload = std::unique_ptr<kvs_upload, void (*)(kvs_upload*)>;
Task<Upload> upload(Call& call, std::string_view key, std::string_view value, bool reads);
// Appends at most kInlineValueBytesMax to an open upload.
Task<> upload_part(Call& call, kvs_upload* target, std::string_view part);

// Returns the node's metrics.
Task<> collect_metrics(Call& call, std::string* text);

// Stands for the caller if the plugin itself needs the result, not the client of the call.
inline constexpr std::optional<kvs_call> kOwnCall;

// Runs a verb of VERBS.md.
Task<nlohmann::json> control(Call& call, std::optional<kvs_call> options, const char* verb,
                             const nlohmann::json& request);
Task<nlohmann::json> control(Call& call, const char* verb, const nlohmann::json& request);

// Updates call.node() if it is older than 250 ms or shows no leader.  Asks only this node.
Task<> refresh_node(Call& call);

}  // namespace kvstore::grpc
