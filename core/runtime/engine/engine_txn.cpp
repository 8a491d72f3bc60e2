#include <algorithm>
#include <atomic>
#include <map>
#include <mutex>
#include <optional>
#include <string_view>
#include <utility>

#include "kv/apply/requests.hpp"
#include "kv/commands/command_codec.hpp"
#include "kv/commands/fingerprint.hpp"
#include "kv/commands/validate.hpp"
#include "plugin/slice.hpp"
#include "plugin/status.hpp"
#include "runtime/engine/engine.hpp"
#include "runtime/engine/engine_convert.hpp"

// An upload of a large value. Used by one caller at a time. Freed by engine_upload_close(); the
// completions of its parts do not refer to it.
struct kvs_upload {
  std::shared_ptr<void> replica;  // see Engine::Parts::owner
  kvstore::node::runtime::Engine::Frontend* frontend = nullptr;
  uint64_t id = 0;
  uint64_t total_bytes = 0;  // 0: unknown; a chunk shorter than a part is the last
  bool ended = false;        // the last chunk has arrived
  std::optional<kvstore::node::runtime::CallCopy> call;  // each chunk is checked like a request
  // The caller of the first chunk that the gate admitted. Shared with the chunks that wait.
  struct Owner {
    std::mutex mutex;
    std::optional<kvstore::kv::auth::Caller> caller;
    std::atomic<bool> is_rejected{false};  // its last transaction had no effect
  };
  std::shared_ptr<Owner> owner = std::make_shared<Owner>();
  bool is_exempt = false;  // from rate limits, which may refuse only the first chunk
  bool has_slot = false;   // it counts against limits.uploads_max, unless it was evicted
  uint64_t received_bytes = 0;
  uint32_t next_part = 0;
  std::string buffer;
  kvstore::kv::ContentHash content;  // hash of the bytes received
  bool used = false;  // a transaction refers to it, so the state machine owns the parts

  // Guarded by the mutex of Engine::open_uploads().
  std::string client;        // its limited user, or else its address without the port
  bool was_evicted = false;  // evicted by another upload
  uint64_t used_ms = 0;      // when the last chunk arrived
};

namespace kvstore::node::runtime {
namespace {

void deliver(Engine::Frontend* frontend, const ProposalOutcome& outcome, const AuditRecord& audit,
             kvs_done done, void* user) {
  std::shared_ptr<const NodeView> view = frontend->engine().view();
  ResultArrays arrays(outcome.result);
  kvs_result r =
      make_result(outcome.code, outcome.message, outcome.at, view.get(), frontend->name());
  r.revision = outcome.result.revision != 0 ? outcome.result.revision
                                            : frontend->engine().parts().machine->revision();
  r.committed = static_cast<uint32_t>(outcome.committed);
  // This attempt was not executed, but an earlier one may have been.
  if (outcome.code == Code::kCompacted) r.committed = KVS_COMMITTED_UNKNOWN;
  r.succeeded = outcome.result.succeeded ? 1 : 0;
  if (outcome.result.replayed)
    r.replayed = outcome.result.shortened ? KVS_REPLAYED_SHORTENED : KVS_REPLAYED;
  r.ops = arrays.ops();
  r.op_count = arrays.count();
  const Reason reason = outcome.result.reason;
  r.json = plugin::to_slice(reason_json(reason));
  if (reason == Reason::kLeaseNotFound) ++frontend->engine().puts_without_lease();
  if (reason == Reason::kTooManyLeases) ++frontend->engine().puts_above_leases();
  if (outcome.code == Code::kTimeout || outcome.code == Code::kUnreachable ||
      outcome.code == Code::kIndeterminate)
    ++frontend->engine().failed_proposals();
  frontend->engine().gate().metrics().refused(outcome.code, reason);
  audit.finish(r);
  done(user, &r);
}

// Reserves budget for the proposal. On failure, returns BUSY without calling `done`.
Result<ProposalPtr> make_proposal(Engine::Frontend* frontend, const kv::Command& command,
                                  const Verdict& verdict, uint64_t deadline_ms, uint32_t call_flags,
                                  std::function<void(const ProposalOutcome&)> done) {
  auto proposal = std::make_unique<Proposal>();
  proposal->command = kv::encode_command(command, verdict.caller);
  proposal->classify(command);
  proposal->deadline_ms = deadline_ms;
  proposal->may_forward = (call_flags & KVS_CALL_NO_FORWARD) == 0;
  uint64_t bytes = proposal->command.size();
  Budget::Claim claim;
  if (!frontend->engine().proposals().try_acquire(bytes, verdict.limited_user, &claim,
                                                  frontend->engine().share()))
    return Status(Code::kBusy, "too many writes are waiting");
  proposal->done = Completion<ProposalOutcome>(
      [frontend, bytes, claim, done = std::move(done)](ProposalOutcome&& outcome) {
        frontend->engine().proposals().release(bytes);
        done(outcome);
      });
  return proposal;
}

bool is_complete(const kvs_upload& upload) {
  return upload.total_bytes == 0 ? upload.buffer.empty() && upload.received_bytes > 0
                                 : upload.received_bytes == upload.total_bytes;
}

// Builds and validates the transaction to propose, and lists its uploads.
Result<kv::Txn> make_txn(const kvs_call& c, const kvs_txn& t, const Engine& engine,
                         std::vector<kvs_upload*>* uploads) {
  std::vector<kv::Fingerprint> contents;
  Result<kv::Txn> txn = txn_from_abi(t, engine.limits(), [&](kvs_upload* upload, kv::Op* op) {
    if (&upload->frontend->engine() != &engine)
      return invalid("the upload belongs to another keyspace");
    if (!is_complete(*upload)) return invalid("the upload is not complete");
    op->upload_id = upload->id;
    op->upload_bytes = upload->received_bytes;
    contents.push_back(upload->content.sum());
    uploads->push_back(upload);
    return Status();
  });
  if (!txn) return txn;
  if (c.request_id.len != 0) {
    kv::RequestId request;
    request.id = plugin::to_bytes(c.request_id);
    request.fingerprint = kv::fingerprint_of(*txn, contents);
    request.revision = c.request_revision;
    txn->request = std::move(request);
  }
  if (Status s = kv::validate_txn(*txn); !s.ok()) return s;
  return txn;
}

Status check_chunk(const kvs_upload& upload, size_t bytes, const EngineLimits& limits) {
  if (bytes > kv::kPartBytes) return {Code::kInvalid, "a chunk must be at most 1 MiB"};
  if (upload.ended) return {Code::kInvalid, "the upload has already received its last chunk"};
  uint64_t bytes_max = upload.total_bytes == 0 ? limits.value_bytes_max : upload.total_bytes;
  if (bytes > bytes_max - upload.received_bytes) {
    return {Code::kInvalid, "the value is larger than " + std::to_string(bytes_max) + " bytes"};
  }
  return Status();
}

// Records that a chunk has arrived. Returns false if the upload was evicted.
bool touch(kvs_upload* upload) {
  Engine& engine = upload->frontend->engine();
  std::lock_guard lock(engine.open_uploads().mutex);
  upload->used_ms = engine.parts().clock->now_ms();
  return !upload->was_evicted;
}

// The upload expects no more chunks.
void unregister_upload(kvs_upload* upload) {
  EngineBudgets::OpenUploads& open = upload->frontend->engine().open_uploads();
  std::lock_guard lock(open.mutex);
  open.uploads.remove(upload);
}

// Evicts an upload and takes its slot, so that slow or greedy clients cannot block others. An
// upload qualifies if it has been idle for too long, or if its client has more uploads than
// `client` will have. The one that has been idle longest is evicted.
bool evict_upload(Engine* engine, const std::string& client) {
  EngineBudgets::OpenUploads& open = engine->open_uploads();
  std::lock_guard lock(open.mutex);
  std::map<std::string_view, size_t> count;
  for (const kvs_upload* upload : open.uploads) ++count[upload->client];
  const size_t wanted = count[client] + 1;
  const uint64_t now_ms = engine->parts().clock->now_ms();
  auto found = open.uploads.end();
  for (auto at = open.uploads.begin(); at != open.uploads.end(); ++at) {
    const bool is_slow = now_ms - (*at)->used_ms >= engine->limits().slow_upload_ms;
    if (!is_slow && count[(*at)->client] <= wanted) continue;
    if (found == open.uploads.end() || (*at)->used_ms < (*found)->used_ms) found = at;
  }
  if (found == open.uploads.end()) return false;
  (*found)->was_evicted = true;
  open.uploads.erase(found);
  return true;
}

Status take_slot(kvs_upload* upload) {
  Engine& engine = upload->frontend->engine();
  if (!engine.uploads().try_acquire(0) && !evict_upload(&engine, upload->client))
    return {Code::kBusy, "too many large values are being uploaded"};
  upload->has_slot = true;
  std::lock_guard lock(engine.open_uploads().mutex);
  upload->used_ms = engine.parts().clock->now_ms();
  engine.open_uploads().uploads.push_back(upload);
  return Status();
}

// Returns nothing until a chunk has been admitted.
std::optional<kv::auth::Caller> owner_of(const kvs_upload& upload) {
  std::lock_guard lock(upload.owner->mutex);
  return upload.owner->caller;
}

// Deletes unused parts. If this command is lost, the periodic sweep deletes them.
void abort_upload(Engine::Frontend* frontend, uint64_t id, const kv::auth::Caller& owner,
                  uint32_t call_flags) {
  Engine& engine = frontend->engine();
  // This must also work at the user's share, and after the credential was revoked.
  Verdict unlimited;
  unlimited.caller = {.user = owner.user, .matched = owner.matched};
  Result<ProposalPtr> abort = make_proposal(frontend, kv::Command(kv::UploadAbort{id}), unlimited,
                                            engine.gate().deadline_ms(kvs_call{}), call_flags,
                                            [](const ProposalOutcome&) {});
  if (abort) engine.parts().raft_thread->submit(std::move(*abort));
}

struct TxnRequest {
  Engine::Frontend* frontend;
  AuditRecord audit;
  MeterPtr meter;
  kv::Txn txn;
  uint64_t deadline_ms;
  uint32_t flags;
  kvs_done done;
  void* user;
  std::vector<std::shared_ptr<kvs_upload::Owner>> uploads = {};

  Access access() const { return {.txn = &txn}; }
  uint64_t bytes() const { return kv::encode_txn(txn).size(); }

  Status start(const Verdict& verdict) {
    Engine& engine = frontend->engine();
    Result<ProposalPtr> proposal =
        make_proposal(frontend, kv::Command(std::move(txn)), verdict, deadline_ms, flags,
                      [to = frontend, record = audit, fn = done, data = user, owners = uploads,
                       cost = meter](const ProposalOutcome& outcome) {
                        cost->finish(outcome);
                        for (const auto& owner : owners)
                          owner->is_rejected = outcome.committed == Committed::kNo;
                        deliver(to, outcome, record, fn, data);
                      });
    if (!proposal) return proposal.status();
    engine.parts().raft_thread->submit(std::move(*proposal), may_defer(flags, verdict));
    return Status();
  }

  void fail(const Verdict& verdict) const {
    for (const auto& owner : uploads) owner->is_rejected = true;
    done(user, RefusalResult(verdict).get());
  }
};

// Waits for `parts` proposals, so that `done` is called once, with the first error if any.
struct ChunkWait {
  std::mutex mutex;
  size_t parts = 0;
  ProposalOutcome outcome;
};

// The key is not known yet. A front end that knows it asks with the verb auth.check.
constexpr Access kUploadAccess{.writes = true};

struct ChunkRequest {
  Engine::Frontend* frontend;
  AuditRecord audit;
  MeterPtr meter;
  std::shared_ptr<kvs_upload::Owner> owner;
  std::vector<kv::UploadPart> parts;
  uint64_t deadline_ms;
  uint32_t flags;
  kvs_done done;
  void* user;

  Access access() const { return kUploadAccess; }
  uint64_t bytes() const { return parts.size() * kv::kPartBytes; }

  Status start(const Verdict& verdict) {
    Engine& engine = frontend->engine();
    {
      std::lock_guard lock(owner->mutex);
      if (!owner->caller) owner->caller = verdict.caller;
    }
    auto wait = std::make_shared<ChunkWait>();
    wait->parts = std::max<size_t>(parts.size(), 1);
    auto part_done = [to = frontend, wait, record = audit, cost = meter, fn = done,
                      data = user](const ProposalOutcome& outcome) {
      {
        std::lock_guard lock(wait->mutex);
        if (wait->outcome.code == Code::kOk) wait->outcome = outcome;
        if (--wait->parts != 0) return;
      }
      // A chunk that succeeds is recorded as the transaction that stores the value.
      if (wait->outcome.code != Code::kOk) cost->finish(wait->outcome);
      deliver(to, wait->outcome, wait->outcome.code == Code::kOk ? AuditRecord() : record, fn,
              data);
    };
    // Without a part, the chunk is buffered until the part is full.
    if (parts.empty()) engine.gate().post([part_done] { part_done(ProposalOutcome{}); });
    for (kv::UploadPart& part : parts) {
      Result<ProposalPtr> proposal = make_proposal(frontend, kv::Command(std::move(part)), verdict,
                                                   deadline_ms, flags, part_done);
      if (proposal) {
        engine.parts().raft_thread->submit(std::move(*proposal));
        continue;
      }
      // The chunk is partly consumed, so report the error through the completion.
      ProposalOutcome busy;
      busy.code = proposal.status().code();
      busy.message = proposal.status().message();
      engine.gate().post([part_done, busy] { part_done(busy); });
    }
    return Status();
  }

  void fail(const Verdict& verdict) const { done(user, RefusalResult(verdict).get()); }
};

}  // namespace

kvs_status engine_txn(void* ctx, const kvs_call* call, const kvs_txn* request, kvs_done done,
                      void* user, kvs_error* err) noexcept {
  auto* frontend = static_cast<Engine::Frontend*>(ctx);
  Engine& engine = frontend->engine();
  const Result<kvs_call> c = call_from_abi(call);
  if (!c) return plugin::fill_error(err, c.status());
  const Result<kvs_txn> t = struct_from_abi(request, "kvs_txn");
  if (!t) return plugin::fill_error(err, t.status());
  std::vector<kvs_upload*> uploads;
  Result<kv::Txn> txn = make_txn(*c, *t, engine, &uploads);
  if (!txn) return plugin::fill_error(err, txn.status());
  using enum RequestMeter::Kind;
  TxnRequest admitted{frontend,
                      frontend->audit(*c, AuditAction::kTxn),
                      frontend->meter(*c, "txn", uploads.empty() ? kLimited : kExempt),
                      std::move(*txn),
                      engine.gate().deadline_ms(*c),
                      c->flags,
                      done,
                      user};
  admitted.audit.add(admitted.txn);
  admitted.meter->describe(admitted.txn);
  // Do this first: the completion may run, and close the uploads, before admit() returns.
  std::vector<kvs_upload*> newly_used;
  for (kvs_upload* upload : uploads) {
    admitted.uploads.push_back(upload->owner);
    if (!std::exchange(upload->used, true)) newly_used.push_back(upload);
  }
  const Status status = engine.gate().admit(*c, std::move(admitted));
  if (status.ok()) return KVS_OK;
  for (kvs_upload* upload : newly_used) upload->used = false;
  return plugin::fill_error(err, status);
}

kvs_status engine_upload_open(void* ctx, const kvs_call* call, uint64_t total_bytes,
                              kvs_upload** out, kvs_error* err) noexcept {
  auto* frontend = static_cast<Engine::Frontend*>(ctx);
  Engine& engine = frontend->engine();
  const Result<kvs_call> c = call_from_abi(call);
  if (!c) return plugin::fill_error(err, c.status());
  if (total_bytes > engine.limits().value_bytes_max) {
    return plugin::fill_error(
        err,
        Status(Code::kInvalid, "a value must be at most " +
                                   std::to_string(engine.limits().value_bytes_max) + " bytes"));
  }
  auto upload = std::make_unique<kvs_upload>();
  upload->replica = engine.parts().owner.lock();
  upload->frontend = frontend;
  upload->id = engine.next_upload_id();
  upload->total_bytes = total_bytes;
  upload->client = client_host(plugin::to_bytes(c->remote_address));
  upload->call.emplace(*c);
  upload->is_exempt = c->exempt != 0;
  // Only an admitted caller may take a slot. The first chunk reports a refusal.
  const Verdict now = engine.gate().judge(*c, kUploadAccess);
  if (now.limited_user != 0) upload->client = "user " + std::to_string(now.limited_user);
  const bool is_early = now.awaits_catch_up && now.pending && !engine.gate().enforces();
  if ((now.status.ok() && !now.pending) || is_early) {
    if (Status s = take_slot(upload.get()); !s.ok()) return plugin::fill_error(err, s);
  }
  *out = upload.release();
  return KVS_OK;
}

kvs_status engine_upload_write(kvs_upload* u, const kvs_slice* chunk, kvs_done done, void* user,
                               kvs_error* err) noexcept {
  Engine::Frontend* frontend = u->frontend;
  Engine& engine = frontend->engine();
  if (Status s = check_chunk(*u, chunk->len, engine.limits()); !s.ok())
    return plugin::fill_error(err, s);
  if (!u->has_slot && owner_of(*u)) {
    if (Status s = take_slot(u); !s.ok()) return plugin::fill_error(err, s);
  }
  if (!touch(u)) {
    return plugin::fill_error(
        err, Status(Code::kBusy, "the upload was evicted by another upload (limits.uploads_max)"));
  }
  u->buffer.append(plugin::to_bytes(*chunk));
  u->content.add(plugin::to_bytes(*chunk));
  u->received_bytes += chunk->len;
  std::vector<kv::UploadPart> parts;
  u->ended =
      u->total_bytes == 0 ? chunk->len < kv::kPartBytes : u->received_bytes == u->total_bytes;
  if (u->ended) unregister_upload(u);
  while (u->buffer.size() >= kv::kPartBytes || (u->ended && !u->buffer.empty())) {
    size_t n = std::min<size_t>(u->buffer.size(), kv::kPartBytes);
    parts.push_back({u->id, u->next_part++, u->buffer.substr(0, n)});
    u->buffer.erase(0, n);
  }
  // Each chunk gets the default timeout, because the total time depends on the size.
  const CallCopy kept = *u->call;  // the completion may close the upload
  const kvs_call call = kept.get();
  using enum RequestMeter::Kind;
  ChunkRequest request{
      frontend,
      frontend->audit(call, AuditAction::kUpload),
      frontend->meter(call, "upload", u->is_exempt || owner_of(*u) ? kExempt : kLimited),
      u->owner,
      std::move(parts),
      engine.gate().deadline_ms(call),
      call.flags,
      done,
      user};
  request.meter->add(0, chunk->len);
  return plugin::fill_error(err, engine.gate().admit(call, std::move(request)));
}

void engine_upload_close(kvs_upload* u) noexcept {
  std::unique_ptr<kvs_upload> upload(u);
  unregister_upload(u);
  if (u->has_slot && !u->was_evicted) u->frontend->engine().uploads().release(0);
  const std::optional<kv::auth::Caller> owner = owner_of(*u);
  if (owner && (!u->used || u->owner->is_rejected) && u->next_part != 0)
    abort_upload(u->frontend, u->id, *owner, u->call->get().flags);
}

}  // namespace kvstore::node::runtime
