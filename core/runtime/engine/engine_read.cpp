#include <chrono>
#include <mutex>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "kv/mirror/state.hpp"
#include "kv/range.hpp"
#include "kv/read/reader.hpp"
#include "kv/repair/intact_copy.hpp"
#include "plugin/slice.hpp"
#include "plugin/status.hpp"
#include "runtime/engine/engine.hpp"
#include "runtime/engine/engine_convert.hpp"
#include "runtime/engine/engine_history.hpp"
#include "runtime/engine/key_counts.hpp"

// A read that the applied state may serve. The view is opened on first use, on the reader's thread,
// so that the raft and apply threads never wait for the store. A view opened later is newer, so the
// read is still linearizable.
struct kvs_reader {
  std::shared_ptr<void> owner;  // see Engine::Parts
  kvstore::node::runtime::Engine* engine = nullptr;
  uint64_t wanted = 0;  // the requested revision; 0: the newest
  kvstore::node::runtime::Verdict verdict;
  kvstore::node::runtime::AuditRecord audit;  // finished when it is full or the reader is closed
  // Lines of refusals can be cut or suppressed, so the keys that were read must not share them.
  std::optional<kvstore::node::runtime::AuditRecord> refusals;
  kvstore::sdk::FairShare::Claim claim;
  kvstore::node::runtime::MeterPtr meter;

  std::mutex mutex;  // held while using the view; another thread may release an idle view
  std::unique_ptr<kvstore::kv::View> view;
  std::list<kvs_reader*>::iterator holder;  // valid while there is a view
  uint64_t at = 0;                          // the revision argument for kv's read functions
  uint64_t revision = 0;                    // the revision being read
  uint64_t end_ms = 0;                      // when the reader expires; 0: not used yet
};

namespace kvstore::node::runtime {

constexpr std::chrono::milliseconds kViewRetryInterval{1};

bool release_oldest_view(Engine::ViewHolders* holders) {
  {
    std::unique_ptr<kv::View> view;
    std::lock_guard lock(holders->mutex);
    if (holders->readers.empty()) return false;
    for (auto it = holders->readers.begin(); it != holders->readers.end(); ++it) {
      std::unique_lock unused((*it)->mutex, std::try_to_lock);
      if (!unused) continue;
      view = std::move((*it)->view);
      holders->readers.erase(it);
      return true;
    }
  }
  // All views are in use, but each use is short.
  holders->contended = true;
  std::this_thread::sleep_for(kViewRetryInterval);
  return true;
}

void release_idle_views(Engine::ViewHolders* holders) {
  std::vector<std::unique_ptr<kv::View>> views;  // closed without the lock
  std::lock_guard lock(holders->mutex);
  std::erase_if(holders->readers, [&views](kvs_reader* reader) {
    std::unique_lock unused(reader->mutex, std::try_to_lock);
    if (unused) views.push_back(std::move(reader->view));
    return unused.owns_lock();
  });
}

namespace {

// Counts its lifetime as the storage time of a reader.
class MeteredRead {
 public:
  template <typename Range>
  MeteredRead(const kvs_reader* r, Bytes operation, Range&& range) : meter_(*r->meter) {
    meter_.end_phase(meter_.is_described() ? &RequestCost::sending_ns : &RequestCost::queue_ns);
    meter_.describe(operation, std::forward<Range>(range));
  }
  MeteredRead(const kvs_reader* r, const kvs_slice& key)
      : MeteredRead(r, "get",
                    kv::Range{kv::Range::Kind::kKey,
                              std::string(plugin::to_bytes(key).substr(0, kv::kKeyBytesMax)),
                              {}}) {}
  MeteredRead(const MeteredRead&) = delete;
  ~MeteredRead() { meter_.end_phase(&RequestCost::storage_ns); }

  void add(const kv::ItemView& item) const { meter_.add(1, item.key.size() + item.value.size()); }

 private:
  RequestMeter& meter_;
};

void close_view(kvs_reader* r) {
  Engine::ViewHolders& holders = r->engine->view_holders();
  std::unique_ptr<kv::View> view;
  std::lock_guard lock(holders.mutex);
  if (!r->view) return;
  holders.readers.erase(r->holder);
  view = std::move(r->view);
}

// Requires the reader's mutex.
Status open_view(kvs_reader* r) {
  if (r->engine->is_retired())
    return {Code::kCancelled, "the keyspace was deleted, or its replica on this node was moved"};
  const uint64_t now_ms = r->engine->parts().clock->now_ms();
  const bool is_first = r->end_ms == 0;
  if (!is_first && now_ms >= r->end_ms) {
    close_view(r);
    return {Code::kCancelled, "the read took too long (limits.reader_age_ms_max)"};
  }
  if (r->view) return Status();
  Result<std::unique_ptr<kv::View>> view = r->engine->parts().state->open_view();
  if (!view) return view.status();
  Result<kv::Revisions> revisions = kv::read_revisions(**view);
  if (!revisions) return revisions.status();
  // Revision 0 is the empty state, which cannot be requested from the history.
  if (!is_first && r->revision == 0 && revisions->current != 0) {
    return {Code::kBusy, "the state changed before the read could resume"};
  }
  Result<uint64_t> at = kv::resolve_revision(*revisions, is_first ? r->wanted : r->revision);
  if (!at) return at.status();
  if (is_first) {
    r->revision = r->wanted != 0 ? r->wanted : revisions->current;
    r->end_ms = now_ms + r->engine->limits().reader_age_ms_max;
  }
  r->at = *at;
  Engine::ViewHolders& holders = r->engine->view_holders();
  std::lock_guard lock(holders.mutex);
  r->view = std::move(*view);
  r->holder = holders.readers.insert(holders.readers.end(), r);
  return Status();
}

const AuditRecord& audit_for(kvs_reader* r, const Status& status) {
  if (status.code() != Code::kDenied && status.code() != Code::kUnauthenticated) return r->audit;
  if (!r->refusals) r->refusals = r->audit.fork();
  return *r->refusals;
}

void finish_audit(const kvs_reader* r, const AuditRecord& audit) {
  audit.would_refuse(r->verdict.would_refuse);
  audit.finish(r->revision);
}

// Opens the view, and checks the access against rules that are at least as new.
Status begin_read(kvs_reader* r, Access access) {
  access.local_state = true;  // a reader can stay open long after its barrier
  if (r->audit.is_full()) finish_audit(r, std::exchange(r->audit, r->audit.fork()));
  Status status = open_view(r);
  if (status.ok()) status = r->engine->gate().recheck(r->view.get(), &r->verdict, access);
  const AuditRecord& audit = audit_for(r, status);
  if (access.key != nullptr) audit.add_key(*access.key);
  if (access.range != nullptr) audit.add(*access.range);
  return status;
}

// A key that is too long to exist must not reach the state plugin.
Status begin_key_read(kvs_reader* r, Bytes key) {
  Status status = begin_read(r, {.key = &key});
  return status.ok() && key.size() > kv::kKeyBytesMax ? Status(Code::kNotFound) : status;
}

kvs_status fail_read(kvs_reader* r, Status status, kvs_error* err,
                     const std::string& what = "the data") {
  if (kv::is_damage(status)) status = r->engine->damage_error(status, what);
  return plugin::fill_error(err, audit_for(r, status).note(status));
}

kvs_status fail_key_read(kvs_reader* r, const Status& status, const kvs_slice& key,
                         kvs_error* err) {
  if (!kv::is_damage(status)) return fail_read(r, status, err);
  return fail_read(r, status, err, "the key " + kv::quote_key(plugin::to_bytes(key)));
}

// Names the first damaged key, so that the client can read around it.
kvs_status fail_range_read(kvs_reader* r, const Status& status, const kv::Range& range,
                           kvs_error* err) {
  if (!kv::is_damage(status)) return fail_read(r, status, err);
  const kv::KeyInterval keys(range);
  std::string what = "some versions in the range";
  (void)kv::scan_around_damage(
      *r->view, {kv::kTableUser, keys.lower, keys.upper}, [](Bytes, Bytes) { return Status(); },
      [&what](kv::Gap gap) {
        what = kv::Loss{.gap = std::move(gap)}.describe();
        return Status(Code::kEnd);
      });
  return fail_read(r, status, err, what);
}

Result<kv::ScanResult> count_page(kvs_reader* r, const kv::Range& range) {
  std::lock_guard lock(r->mutex);
  if (Status s = begin_read(r, {.range = &range}); !s.ok()) return s;
  return r->engine->parts().key_counts->count(*r->view, r->at, r->revision, range);
}

// Checks that the applied state has this revision. It may still be compacted before the read; the
// reader detects that when it opens its view.
Status check_revision(const Engine& engine, uint64_t wanted) {
  const kv::StateMachine& machine = *engine.parts().machine;
  return kv::resolve_revision({machine.revision(), machine.compacted_revision()}, wanted).status();
}

// A quorum of a fenced store cannot confirm that a value is current.
Status check_not_fenced(const Engine& engine, const kvs_read_options& options) {
  if (options.consistency == KVS_READ_STALE) return Status();
  const kv::MirrorStatePtr role = engine.parts().machine->role();
  return role ? role->check_readable() : Status();
}

// Returns null if too many readers are open.
kvs_reader* make_reader(Engine* engine, const kvs_read_options& options, const Verdict& verdict,
                        const AuditRecord& audit, const MeterPtr& meter) {
  Budget::Claim claim;
  if (!engine->readers().try_acquire(0, verdict.limited_user, &claim)) return nullptr;
  auto* reader = new kvs_reader;
  reader->claim = std::move(claim);
  reader->audit = audit;
  reader->meter = meter;
  reader->verdict = verdict;
  if (options.consistency != KVS_READ_STALE)
    reader->verdict.confirmed_ms = engine->parts().clock->now_ms();
  reader->owner = engine->parts().owner.lock();
  reader->engine = engine;
  reader->wanted = options.revision;
  return reader;
}

void complete_read(Engine::Frontend* frontend, const ReadOutcome& outcome,
                   const kvs_read_options& options, Verdict* verdict, const AuditRecord& audit,
                   const MeterPtr& meter, kvs_read_done done, void* user) {
  meter->end_phase(&RequestCost::consensus_ns);
  Engine& engine = frontend->engine();
  // The node may have applied newer rules while the read was waiting.
  if (outcome.code == Code::kOk) verdict->status = engine.gate().recheck(verdict, {});
  if (outcome.code == Code::kOk && verdict->status.ok())
    verdict->status = check_not_fenced(engine, options);
  if (!verdict->status.ok()) {
    const RefusalResult refusal(*verdict);
    audit.finish(*refusal.get());
    return done(user, refusal.get(), nullptr);
  }
  std::shared_ptr<const NodeView> view = engine.view();
  Code code = outcome.code;
  std::string message = outcome.message;
  kvs_reader* reader = nullptr;
  if (code == Code::kOk) {
    Status readable = check_revision(engine, options.revision);
    code = readable.code();
    message = readable.message();
  }
  if (code == Code::kOk) reader = make_reader(&engine, options, *verdict, audit, meter);
  if (code == Code::kOk && reader == nullptr) {
    code = Code::kBusy;
    message = "too many reads are open";
  }
  kvs_result r = make_result(code, message, outcome.at, view.get(), frontend->name());
  r.revision = engine.parts().machine->revision();
  r.json = plugin::to_slice(reason_json(outcome.reason));
  if (code == Code::kCompacted) {
    r.compacted_revision = engine.parts().machine->compacted_revision();
  }
  if (reader == nullptr) {
    audit.finish(r);
    meter->finish(&RequestCost::consensus_ns);
  }
  done(user, &r, reader);
}

struct ReadRequest {
  Engine::Frontend* frontend;
  AuditRecord audit;
  MeterPtr meter;
  kvs_read_options options;
  uint64_t deadline_ms;
  uint32_t flags;
  kvs_read_done done;
  void* user;
  kvs_reader** now;  // invalid once the request is deferred
  Budget::Claim claim = {};

  Access access() const { return {.local_state = options.consistency == KVS_READ_STALE}; }
  uint64_t bytes() const { return 0; }

  Status start(const Verdict& verdict) {
    Engine& engine = frontend->engine();
    if (!verdict.deferred && engine.can_read_locally(options) &&
        check_not_fenced(engine, options).ok()) {
      if (Status s = check_revision(engine, options.revision); !s.ok()) return s;
      *now = make_reader(&engine, options, verdict, audit, meter);
      return *now != nullptr ? Status() : Status(Code::kBusy, "too many reads are open");
    }
    if (!engine.reads().try_acquire(0, verdict.limited_user, &claim, engine.share()))
      return {Code::kBusy, "too many reads are waiting"};
    auto read = std::make_unique<Read>();
    read->consistency = static_cast<Consistency>(options.consistency);
    read->max_staleness_ms = options.max_staleness_ms;
    read->min_revision = options.min_revision;
    read->limited_user = verdict.limited_user;
    read->deadline_ms = deadline_ms;
    read->may_forward = (flags & KVS_CALL_NO_FORWARD) == 0;
    read->done = Completion<ReadOutcome>([owner = engine.parts().owner.lock(), r = *this,
                                          v = verdict](ReadOutcome&& outcome) mutable {
      r.frontend->engine().reads().release(0);
      complete_read(r.frontend, outcome, r.options, &v, r.audit, r.meter, r.done, r.user);
    });
    engine.parts().raft_thread->read(std::move(read), may_defer(flags, verdict));
    return Status();
  }

  void fail(const Verdict& verdict) const { done(user, RefusalResult(verdict).get(), nullptr); }
};

}  // namespace

kvs_status engine_read_open(void* ctx, const kvs_call* call, const kvs_read_options* options,
                            kvs_read_done done, void* user, kvs_reader** now,
                            kvs_error* err) noexcept {
  auto* frontend = static_cast<Engine::Frontend*>(ctx);
  Gate& gate = frontend->engine().gate();
  *now = nullptr;
  const Result<kvs_call> c = call_from_abi(call);
  if (!c) return plugin::fill_error(err, c.status());
  const Result<kvs_read_options> o = struct_from_abi(options, "kvs_read_options");
  if (!o) return plugin::fill_error(err, o.status());
  if (o->consistency > KVS_READ_STALE)
    return plugin::fill_error(err, unknown_value("kvs_read_options.consistency", o->consistency));
  ReadRequest request{frontend,
                      frontend->audit(*c, AuditAction::kRead),
                      frontend->meter(*c, "read", RequestMeter::Kind::kLimited),
                      *o,
                      gate.deadline_ms(*c),
                      c->flags,
                      done,
                      user,
                      now};
  return plugin::fill_error(err, gate.admit(*c, std::move(request)));
}

kvs_status engine_read_revision(kvs_reader* r, uint64_t* revision, kvs_error* err) noexcept {
  std::lock_guard lock(r->mutex);
  if (r->end_ms == 0) {
    if (Status s = open_view(r); !s.ok()) return fail_read(r, s, err);
  }
  *revision = r->revision;
  return KVS_OK;
}

kvs_status engine_get(kvs_reader* r, const kvs_slice* key, kvs_item_sink sink, void* sctx,
                      kvs_error* err) noexcept {
  const MeteredRead metered(r, *key);
  r->meter->add_operation();
  std::lock_guard lock(r->mutex);
  Status status = begin_key_read(r, plugin::to_bytes(*key));
  kvs_status sunk = KVS_OK;
  if (status.ok()) {
    status = kv::read_item(*r->view, r->at, plugin::to_bytes(*key), [&](const kv::ItemView& item) {
      metered.add(item);
      kvs_item out = item_to_abi(item);
      sunk = sink(sctx, &out);
      return sunk == KVS_OK;
    });
  }
  if (!status.ok()) return fail_key_read(r, status, *key, err);
  return sunk;
}

kvs_status engine_scan(kvs_reader* r, const kvs_range* range, uint32_t flags, uint64_t limit,
                       uint64_t bytes_max, kvs_item_sink sink, void* sctx, kvs_slice_sink cursor,
                       kvs_error* err) noexcept {
  constexpr uint32_t kKnown = KVS_OP_KEYS_ONLY | KVS_OP_REVERSE;
  if ((flags & ~kKnown) != 0) return plugin::fill_error(err, unknown_flags("scan", flags, kKnown));
  Result<kv::Range> bounds = range_from_abi(*range);
  if (!bounds) return plugin::fill_error(err, bounds.status());
  const MeteredRead metered(r, "list", *bounds);
  std::lock_guard lock(r->mutex);
  if (Status s = begin_read(r, {.range = &*bounds}); !s.ok()) return fail_read(r, s, err);
  kvs_status sunk = KVS_OK;
  Result<kv::ScanResult> result = kv::scan_items(*r->view, r->at, *bounds, flags, limit, bytes_max,
                                                 [&](const kv::ItemView& item) {
                                                   metered.add(item);
                                                   kvs_item out = item_to_abi(item);
                                                   sunk = sink(sctx, &out);
                                                   return sunk == KVS_OK;
                                                 });
  if (!result) return fail_range_read(r, result.status(), *bounds, err);
  if (sunk != KVS_OK) return sunk;
  if (result->more && cursor != nullptr) {
    kvs_slice next = plugin::to_slice(result->cursor);
    return cursor(sctx, &next);
  }
  return KVS_OK;
}

kvs_status engine_count(kvs_reader* r, const kvs_range* range, uint64_t* out,
                        kvs_error* err) noexcept {
  Result<kv::Range> rest = range_from_abi(*range);
  if (!rest) return plugin::fill_error(err, rest.status());
  const MeteredRead metered(r, "count", *rest);
  uint64_t count = 0;
  while (true) {
    Result<kv::ScanResult> page = count_page(r, *rest);
    if (!page) return fail_read(r, page.status(), err);
    count += page->count;
    if (!page->more) break;
    rest->end = kv::KeyInterval(*rest).upper;
    rest->kind = rest->end.empty() ? kv::Range::Kind::kFrom : kv::Range::Kind::kUntil;
    rest->key = std::move(page->cursor);
    // Stay idle long enough for a waiting thread to take the view.
    if (r->engine->view_holders().contended.exchange(false))
      std::this_thread::sleep_for(2 * kViewRetryInterval);
  }
  r->meter->add(count, 0);
  *out = count;
  return KVS_OK;
}

kvs_status engine_history(kvs_reader* r, const kvs_history_options* options, kvs_event_sink sink,
                          void* sctx, kvs_slice_sink cursor, uint64_t* oldest,
                          kvs_error* err) noexcept {
  Result<HistoryCall> call = HistoryCall::from_abi(options, r->engine->limits());
  if (!call) return plugin::fill_error(err, call.status());
  const MeteredRead metered(r, "history", call->range());
  std::lock_guard lock(r->mutex);
  if (Status s = begin_read(r, {.range = &call->range()}); !s.ok()) return fail_read(r, s, err);
  const Result<kvs_status> sunk = call->run(
      *r->view, r->revision, *r->engine->parts().machine->rules(), {sink, sctx, cursor, oldest});
  r->meter->add(call->events(), call->bytes());
  return sunk ? *sunk : fail_read(r, sunk.status(), err);
}

kvs_status engine_value_read(kvs_reader* r, const kvs_slice* key, uint64_t offset, uint64_t bytes,
                             kvs_slice_sink sink, void* sctx, kvs_error* err) noexcept {
  const MeteredRead metered(r, *key);
  std::lock_guard lock(r->mutex);
  Status status = begin_key_read(r, plugin::to_bytes(*key));
  kvs_status sunk = KVS_OK;
  if (status.ok()) {
    status =
        kv::read_value(*r->view, r->at, plugin::to_bytes(*key), offset, bytes, [&](Bytes piece) {
          if (sunk != KVS_OK) return;
          r->meter->add(0, piece.size());
          kvs_slice out = plugin::to_slice(piece);
          sunk = sink(sctx, &out);
        });
  }
  if (!status.ok()) return fail_key_read(r, status, *key, err);
  return sunk;
}

void engine_read_close(kvs_reader* r) noexcept {
  close_view(r);
  finish_audit(r, r->audit);
  // Plugins also open readers only to learn the revision or to check the caller.
  if (r->meter->is_described()) r->meter->finish(&RequestCost::sending_ns);
  if (r->refusals) r->refusals->finish(r->revision);
  r->engine->readers().release(0);
  delete r;
}

}  // namespace kvstore::node::runtime
