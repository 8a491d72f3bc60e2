// Snapshot downloads: kvs_engine.blob_*.
#include <algorithm>
#include <optional>
#include <utility>

#include "base/log.hpp"
#include "kv/read/reader.hpp"
#include "migration/etcd/export.hpp"
#include "plugin/slice.hpp"
#include "plugin/status.hpp"
#include "runtime/engine/engine.hpp"
#include "runtime/engine/engine_convert.hpp"
#include "runtime/engine/snapshot_export.hpp"

// Streams a view as a snapshot file. The first read opens the view on the caller's thread, because
// opening may block on the disk. The view includes everything applied before blob_open().
struct kvs_blob {
  std::shared_ptr<void> owner;  // see Engine::Parts
  kvstore::node::runtime::Engine* engine = nullptr;
  std::optional<kvstore::node::runtime::CallCopy> pending;  // the first read waits for its verdict
  kvstore::node::runtime::Verdict verdict;
  kvstore::node::runtime::AuditRecord audit;  // finished before the first byte is delivered
  kvstore::node::runtime::MeterPtr meter;
  bool has_slot = false;  // it counts against snapshot.downloads_max
  kvstore::sdk::FairShare::Claim claim;
  bool is_for_etcd = false;
  bool must_be_whole = false;  // where etcd's format would lose data, kvstore's replaces it
  std::unique_ptr<kvstore::kv::View> view;
  std::optional<kvstore::etcd::Export> database;        // if set, used instead of `frames`
  std::optional<kvstore::wire::SnapshotFrames> frames;  // reads from the view
  std::string piece;                                    // the part of the file being delivered
  size_t delivered = 0;                                 // offset in `piece`
  uint64_t used_ms = 0;                                 // when it was last opened or read
  kvstore::Status ended;                                // if not OK, every later read returns it
};

namespace kvstore::node::runtime {
namespace {

constexpr Access kSnapshotAccess{
    .need = kv::auth::Need::kBackup, .action = "snapshot", .local_state = true};

// Takes a slot for a download that the gate allows.
Status admit_blob(kvs_blob* b, Verdict verdict) {
  b->engine->gate().check_rate(*b->meter, &verdict);
  if (Status s = audit_verdict(b->audit, verdict); !s.ok()) return s;
  b->verdict = std::move(verdict);
  b->has_slot = b->engine->blobs().try_acquire(0, b->verdict.limited_user, &b->claim);
  if (b->has_slot) return Status();
  return {Code::kBusy, "too many snapshots are being downloaded (snapshot.downloads_max)"};
}

// Ends the download and releases its view.
void end(kvs_blob* b, Status why) {
  b->ended = std::move(why);
  b->frames.reset();
  b->database.reset();
  b->view.reset();
  std::string().swap(b->piece);
  b->delivered = 0;
}

// The download has no place for warnings, so they go to the log.
Status begin_etcd_database(kvs_blob* b) {
  const auto check_running = [engine = b->engine] {
    return engine->blobs_stopped() ? Status(Code::kCancelled, "the node is shutting down")
                                   : Status();
  };
  const Result<etcd::ExportReport> report =
      b->database.emplace(b->view.get(), etcd::ExportOptions{.on_step = check_running}).prepare();
  const bool is_whole = report && report->loss.empty();
  if (b->must_be_whole && !is_whole && report.status().code() != Code::kCancelled) {
    KVS_LOG(kWarn, "node", "snapshot in kvstore's format, which etcdutl cannot read; in etcd's: {}",
            report ? report->loss : "a value is too large or unreadable");
    b->database.reset();
    return Status();
  }
  if (!report) return report.status();
  for (const std::string& warning : report->warnings) {
    if (!b->must_be_whole) KVS_LOG(kWarn, "node", "snapshot in etcd's format: {}", warning);
  }
  // A refusal would leave the cluster without backups.
  if (report->locks_root_out) {
    KVS_LOG(kWarn, "node",
            "snapshot in etcd's format: root could not log in to etcd; before restoring it there, "
            "run 'kvstore-client snapshot convert --to etcd --root-password-file' on it");
  }
  return Status();
}

Status begin(kvs_blob* b) {
  Gate& gate = b->engine->gate();
  if (const std::optional<CallCopy> call = std::exchange(b->pending, std::nullopt)) {
    if (Status s = admit_blob(b, gate.await(call->get(), kSnapshotAccess)); !s.ok()) return s;
  }
  const Engine::Parts& parts = b->engine->parts();
  const std::shared_ptr<const NodeView> node = b->engine->view();
  if (!node) return {Code::kUnreachable, "this node has not started yet"};
  const kv::MirrorStatePtr role = parts.machine->role();  // not newer than the view
  Result<std::unique_ptr<kv::View>> view = parts.state->open_view();
  if (!view) return view.status();
  Result<kv::Revisions> revisions = kv::read_revisions(**view);
  if (!revisions) return revisions.status();
  if (Status s = gate.recheck(view->get(), &b->verdict, kSnapshotAccess); !s.ok()) return s;
  // Its restore would be a primary without keys.
  if (role && role->role == kv::MirrorRole::kCopying && revisions->current <= 1)
    return {Code::kUnreachable,
            "this keyspace still waits for its first copy: try again, or delete it if its source "
            "is lost"};
  b->view = std::move(*view);
  // In either format, this refuses a node that has no state of its cluster yet.
  Result<std::string> header =
      begin_snapshot_file(b->view.get(), node->identity, !gate.options().stores_plaintext,
                          parts.clock->wall_ms(), &b->frames);
  if (!header) return header.status();
  if (Status s = b->is_for_etcd ? begin_etcd_database(b) : Status(); !s.ok()) return s;
  if (!b->database) b->piece = std::move(*header);
  b->audit.finish(revisions->current);
  return Status();
}

// Whether the blob may still be read.
Status check(const kvs_blob& b, uint64_t now_ms) {
  if (!b.ended.ok()) return b.ended;
  if (b.engine->blobs_stopped()) return {Code::kCancelled, "the node is shutting down"};
  const uint64_t idle_ms = now_ms - b.used_ms;
  if (b.engine->disk_low() && idle_ms > b.engine->limits().blob_idle_ms_on_low_disk) {
    return {Code::kCancelled,
            "the download is too slow while the disk is nearly full (limits.disk_reserve_bytes)"};
  }
  if (idle_ms > b.engine->limits().blob_idle_ms_max) {
    return {Code::kCancelled, "the download was idle for too long (snapshot.download_idle_ms)"};
  }
  return Status();
}

// Encodes approximately `bytes` more of the file. Returns END after the last byte.
Status fill(kvs_blob* b, uint64_t bytes) {
  b->piece.clear();
  b->delivered = 0;
  const Status allowed =
      b->view ? b->engine->gate().recheck(&b->verdict, kSnapshotAccess) : begin(b);
  if (!allowed.ok()) return allowed;
  while (b->piece.size() < bytes) {
    Result<bool> more = b->database ? b->database->next(&b->piece) : b->frames->next(&b->piece);
    if (!more) return more.status();
    if (!*more) break;
  }
  return b->piece.empty() ? Status(Code::kEnd, "the snapshot is complete") : Status();
}

}  // namespace

kvs_status engine_blob_open(void* ctx, const kvs_call* call, const char* what, kvs_blob** out,
                            kvs_error* err) noexcept {
  auto* frontend = static_cast<Engine::Frontend*>(ctx);
  Engine& engine = frontend->engine();
  const Result<kvs_call> c = call_from_abi(call);
  if (!c) return plugin::fill_error(err, c.status());
  const bool must_be_whole = Bytes(what) == "etcd-database-or-snapshot";
  const bool is_for_etcd = must_be_whole || Bytes(what) == "etcd-database";
  const bool has_no_key = is_for_etcd || Bytes(what) == "snapshot-for-etcd";
  if (Bytes(what) != "snapshot" && !has_no_key) {
    return plugin::fill_error(err, Status(Code::kUnsupported,
                                          "unknown download: use 'snapshot', 'snapshot-for-etcd', "
                                          "'etcd-database' or 'etcd-database-or-snapshot'"));
  }
  if (const AuthOptions& given = engine.gate().options();
      has_no_key && !given.stores_plaintext && !given.accepts_plaintext_data) {
    return plugin::fill_error(
        err, invalid("this node is encrypted, but the snapshot would not be: use 'kvstore-client "
                     "snapshot save --key-file', or set encryption.allow_plaintext"));
  }
  if (engine.blobs_stopped()) {
    return plugin::fill_error(err, Status(Code::kCancelled, "the node is shutting down"));
  }
  auto blob = std::make_unique<kvs_blob>();
  blob->owner = engine.parts().owner.lock();
  blob->engine = &engine;
  blob->is_for_etcd = is_for_etcd;
  blob->must_be_whole = must_be_whole;
  blob->audit = frontend->audit(*c, AuditAction::kSnapshot);
  blob->meter = frontend->meter(*c, "snapshot", RequestMeter::Kind::kFree);
  blob->used_ms = engine.parts().clock->now_ms();
  Verdict verdict = engine.gate().judge(*c, kSnapshotAccess);
  if (verdict.pending) {
    blob->pending.emplace(*c);
  } else {
    engine.gate().count(verdict);
    if (Status s = admit_blob(blob.get(), std::move(verdict)); !s.ok())
      return plugin::fill_error(err, blob->audit.conclude(s));
  }
  *out = blob.release();
  return KVS_OK;
}

kvs_status engine_blob_read(kvs_blob* b, uint64_t bytes_max, kvs_slice_sink sink, void* sctx,
                            kvs_error* err) noexcept {
  if (bytes_max == 0) {
    return plugin::fill_error(err, Status(Code::kInvalid, "bytes_max must be greater than 0"));
  }
  Clock& clock = *b->engine->parts().clock;
  Status status = check(*b, clock.now_ms());
  if (status.ok() && b->delivered == b->piece.size()) {
    b->meter->end_phase(&RequestCost::sending_ns);
    status = fill(b, std::min<uint64_t>(bytes_max, wire::kSnapshotChunkBytes));
    b->meter->add(0, b->piece.size());
    b->meter->end_phase(&RequestCost::storage_ns);
  }
  if (!status.ok()) {
    if (kv::is_damage(status) && b->ended.ok())
      status = b->engine->damage_error(status, "all data");
    end(b, status);
    return plugin::fill_error(err, b->audit.conclude(status));
  }
  const Bytes next = Bytes(b->piece).substr(b->delivered, bytes_max);
  const kvs_slice slice = plugin::to_slice(next);
  const kvs_status sink_status = sink(sctx, &slice);
  if (sink_status == KVS_OK) b->delivered += next.size();
  b->used_ms = clock.now_ms();
  return sink_status;
}

void engine_blob_close(kvs_blob* b) noexcept {
  end(b, Status(Code::kClosed, "closed"));
  b->meter->finish(&RequestCost::sending_ns);
  if (b->has_slot) b->engine->blobs().release(0);
  delete b;
}

}  // namespace kvstore::node::runtime
