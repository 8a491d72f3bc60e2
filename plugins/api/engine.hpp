// The engine's calls as coroutines.
//
// All of them throw EngineError.  They ignore the cancellation of the call, so that a handler can
// still clean up.  A callback runs on another thread while the handler is suspended.  It may use
// the handler's variables, and its exception is thrown in the handler.
#pragma once

#include <functional>
#include <optional>
#include <string_view>
#include <utility>

#include "api/call.hpp"

namespace kvstore::api {

using sdk::EngineError;
// Receives a result whose status is OK.  It runs on a host thread and must not block.
using OnResult = std::function<void(const kvs_result&)>;
// Runs on the work pool.  It may move the reader away to keep it open.
using OnReader = std::function<void(sdk::Reader&)>;

// A scan waits for its turn in the ScanQueue, and throws instead if its call is no longer active.
enum class ReadCost : uint8_t { kSmall, kScan };

// Returns true if the client has sent a credential or a certificate.  Otherwise the engine allows
// it either every key or none.
inline bool has_identity(const kvs_call& caller) {
  return caller.credential.len != 0 || caller.principal.len != 0;
}

// Returns a copy that no rate limit refuses.
inline kvs_call exempted(kvs_call caller) {
  caller.exempt = 1;
  return caller;
}

// Runs `fn` on the work pool.
Task<> run_blocking(Call& call, std::function<void()> fn);

// Opens a reader for `fn`.  A revision that does not exist yet has the code "future_revision".
Task<> read(Call& call, kvs_call caller, kvs_read_options options, OnReader fn,
            ReadCost cost = ReadCost::kSmall);
// Like read(), but a fenced store does not refuse it.
Task<> read_even_if_fenced(Call& call, kvs_call caller, kvs_read_options options, OnReader fn);
// Returns the revision of a new reader.  No rate limit applies.
Task<uint64_t> read_revision(Call& call, kvs_call caller, kvs_read_options options);
// Returns the local revision for a new watch, or throws if the caller may not read `range`.  The
// engine may report that only after the watch has opened.
Task<uint64_t> authorize_watch(Call& call, kvs_call caller, kvs_range range);

// Reads one revision in steps, for as long as the client takes.
class LongRead {
 public:
  LongRead(Call& call, const kvs_read_options& options, ReadCost cost = ReadCost::kSmall)
      : call_(call), options_(options), cost_(cost) {}

  // Runs `fn`.  If the reader has expired, runs it again with a new one, which `caller` opens.
  Task<> step(kvs_call caller, OnReader fn);
  // The next step then opens another reader, and fails if the revision was compacted.  `fn` may
  // close its reader too.
  void close_reader() { reader_ = {}; }
  // Continues with a reader that is at the revision of the options.
  void adopt(sdk::Reader reader) { reader_ = std::move(reader); }

 private:
  Call& call_;
  kvs_read_options options_;  // for the next reader
  const ReadCost cost_;
  sdk::Reader reader_;
};

// `txn` is no longer needed when this returns the task.
Task<> transact(Call& call, kvs_call caller, const kvs_txn& txn, OnResult on_result);
// Runs a verb of VERBS.md.  Without a caller, the plugin asks for itself.
Task<> control(Call& call, std::optional<kvs_call> caller, const char* verb, std::string_view json,
               OnResult on_result);
// Appends at most sdk::kInlineValueBytesMax to an upload.
Task<> upload_part(Call& call, const sdk::Upload& upload, std::string_view part);

}  // namespace kvstore::api
