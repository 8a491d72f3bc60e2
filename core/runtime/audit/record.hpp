// The audit record of one request.  README.md describes the lines.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include <kvstore/abi/api.h>

#include "base/status.hpp"
#include "kv/types.hpp"

namespace kvstore::node::runtime {

class AuditLog;

// The requests that are not verbs.
enum class AuditAction : uint8_t { kTxn, kRead, kWatch, kUpload, kSnapshot, kMetrics };

// Collects the facts of a request, and passes them to the log as one line when it finishes.  The
// record decides if the line is wanted, so the engine makes one for every request:
//
//   AuditRecord audit = frontend->audit(call, AuditAction::kTxn);
//   audit.add(txn);
//   if (Status s = audit_verdict(audit, verdict); !s.ok()) return audit.conclude(s);
//   ...
//   audit.finish(result);  // in the completion
//
// Gate::admit() contains the third line.
// Copies refer to the same record.  Without a log, every function is only a test for null.
// Concurrency: one thread at a time.  No function waits for the disk.
class AuditRecord {
 public:
  AuditRecord() = default;
  // `log` may be null.  `api` is the name of the front end.  The keyspace of `call` must be the one
  // that serves it, or empty for `default`.
  AuditRecord(AuditLog* log, Bytes api, const kvs_call& call, AuditAction action) {
    if (log != nullptr) begin(log, api, call, action);
  }
  // For a verb.  Keeps only the arguments that are known not to be secret.
  AuditRecord(AuditLog* log, Bytes api, const kvs_call& call, Bytes verb, Bytes json) {
    if (log != nullptr) begin(log, api, call, verb, json);
  }

  // Names the authenticated caller.  `via` is a string literal: "certificate", "password",
  // "session", "key" or "issuer".
  void set_user(Bytes name, const char* via) const {
    if (state_) do_set_user(name, via);
  }
  // Names the user whose credential was refused.
  void set_claimed_user(Bytes name) const {
    if (state_) do_set_claimed_user(name);
  }
  // Names the holder of an outside token.  `id` is Caller::user, or 0 if the token was refused.
  void set_subject(Bytes issuer, Bytes subject, uint64_t id) const {
    if (state_) do_set_subject(issuer, subject, id);
  }
  // Adds the keys of a transaction.
  void add(const kv::Txn& txn) const {
    if (state_) do_add(txn);
  }
  // Adds keys that are read or watched.  Further pages of the same scan add nothing.
  void add(const kv::Range& range) const {
    if (state_) do_add(range);
  }
  void add_key(Bytes key) const {
    if (state_) do_add({kv::Range::Kind::kKey, std::string(key), {}});
  }
  // Returns true if a line is wanted and has no room for more keys.
  bool is_full() const { return state_ && do_is_full(); }
  // Returns a record for another line of the same request, without keys and errors.
  AuditRecord fork() const { return state_ ? do_fork() : AuditRecord(); }
  // Notes that the request would have been refused if auth were on.
  void would_refuse(const Status& why) const {
    if (state_) do_would_refuse(why);
  }

  // Returns BUSY if audit.when_full is "refuse" and the line could not be written.  Call it after
  // add() and the access check, before the request has any effect.
  Status admit() const { return state_ ? do_admit() : Status(); }

  // Notes the failure of one call of a reader, for finish().  A refusal takes precedence over other
  // errors.  Returns its argument.
  Status note(Status status) const {
    if (state_ && !status.ok()) do_note(status);
    return status;
  }

  // These three write the line.  Only the first call has an effect.
  void finish(const kvs_result& result) const {
    if (state_) do_finish(result);
  }
  // For a request without a completion: OK, or the error given to note().  `revision` is the one
  // that was read, or 0.
  void finish(uint64_t revision = 0) const {
    if (state_) do_finish(revision);
  }
  // note() and finish() in one.  Returns its argument.
  Status conclude(Status status) const {
    status = note(std::move(status));
    finish();
    return status;
  }

 private:
  struct State;

  void begin(AuditLog* log, Bytes api, const kvs_call& call, AuditAction action);
  void begin(AuditLog* log, Bytes api, const kvs_call& call, Bytes verb, Bytes json);
  void do_set_user(Bytes name, const char* via) const;
  void do_set_claimed_user(Bytes name) const;
  void do_set_subject(Bytes issuer, Bytes subject, uint64_t id) const;
  void do_add(const kv::Txn& txn) const;
  void do_add(const kv::Range& range) const;
  bool do_is_full() const;
  AuditRecord do_fork() const;
  void do_would_refuse(const Status& why) const;
  Status do_admit() const;
  void do_note(const Status& status) const;
  void do_finish(const kvs_result& result) const;
  void do_finish(uint64_t revision) const;

  std::shared_ptr<State> state_;
};

}  // namespace kvstore::node::runtime
