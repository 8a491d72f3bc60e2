// etcd's Maintenance service.
#include <algorithm>

#include <kvstore/sdk/crc32c.hpp>
#include <kvstore/sdk/guard.hpp>

#include <Poco/SHA2Engine.h>
#include <endian.h>
#include <etcd/maintenance.pb.h>
#include <nlohmann/json.hpp>

#include "etcd/cluster_view.hpp"
#include "services.hpp"

namespace kvstore::grpc::etcd {
namespace {

constexpr uint64_t kSnapshotPieceBytes = 32 << 10;
// Clients expect a whole number of blocks, followed by the digest.
constexpr uint64_t kSnapshotBlockBytes = 512;
constexpr uint64_t kSnapshotDigestBytes = 32;

Task<> report_status(Call& call, const pb::StatusRequest&, pb::StatusResponse* response) {
  co_await await_first_catch_up(call);
  const ClusterView cluster = co_await view_cluster(call);
  // The status may lag behind a write that this node has just acknowledged.
  const uint64_t revision = co_await local_revision(call);
  set_header(call, revision, response->mutable_header());
  response->set_version(call.context().options.emulated_version);
  response->set_storageversion(call.context().options.storage_version());
  // etcdctl divides by the size.
  response->set_dbsize(static_cast<int64_t>(std::max<uint64_t>(cluster.db_bytes, 1)));
  response->set_dbsizequota(static_cast<int64_t>(cluster.db_bytes_max));
  response->set_dbsizeinuse(response->dbsize());  // Defragment would free nothing
  response->set_leader(cluster.leader);
  response->set_raftindex(cluster.commit_index);
  response->set_raftterm(cluster.term);
  response->set_raftappliedindex(cluster.applied_index);
  response->mutable_downgradeinfo();
  if (cluster.leader == 0) response->add_errors("etcdserver: no leader");
  for (const auto& [id, member] : cluster.members) {
    if (id == cluster.self) response->set_islearner(member.is_learner);
  }
  for (const AlarmView& alarm : cluster.alarms)
    response->add_errors("memberID:" + std::to_string(alarm.member) + " alarm:" + alarm.name + " ");
}

void add_alarm(const AlarmView& alarm, pb::AlarmResponse* response) {
  pb::AlarmMember* entry = response->add_alarms();
  entry->set_memberid(alarm.member);
  entry->set_alarm(alarm.name == "CORRUPT" ? pb::CORRUPT : pb::NOSPACE);
}

// The alarm of a nearly full disk cannot be cleared.  It ends when there is space again.
Task<> handle_alarm(Call& call, const pb::AlarmRequest& request, pb::AlarmResponse* response) {
  const ClusterView cluster = co_await view_cluster_linearizably(call);
  set_header(call, cluster.revision, response->mutable_header());
  const AlarmView wanted{request.memberid(), pb::AlarmType_Name(request.alarm())};
  if (request.action() == pb::AlarmRequest::GET) {
    for (const AlarmView& alarm : cluster.alarms) {
      if (request.alarm() == pb::NONE || alarm.name == wanted.name) add_alarm(alarm, response);
    }
    co_return;
  }
  const bool raises = request.action() == pb::AlarmRequest::ACTIVATE && request.alarm() != pb::NONE;
  const bool clears =
      request.action() == pb::AlarmRequest::DEACTIVATE && cluster.raised_alarms.contains(wanted);
  if (!raises && !clears) co_return;
  const char* const verb = raises ? "alarm.raise" : "alarm.clear";
  nlohmann::json arguments;
  arguments["alarm"] = wanted.name;
  arguments["member"] = wanted.member;
  const nlohmann::json result = co_await control(call, verb, arguments);
  if (raises || result.at("changed") == true) add_alarm(wanted, response);
}

// Returns the CRC-32C of all keys with their values and metadata.
uint32_t hash_all_keys(const Call& call, const Reader& reader) {
  uint32_t hash = 0;
  const auto add = [&](const void* data, size_t bytes) { hash = sdk::crc32c(data, bytes, hash); };
  scan_all(call, reader, {{}, {}, KVS_RANGE_ALL, 0}, 0, 0, [&](const kvs_item& item) {
    uint64_t numbers[] = {item.key.len,      item.value_bytes, item.create_revision,
                          item.mod_revision, item.version,     item.lease};
    for (uint64_t& number : numbers) number = htole64(number);
    add(numbers, sizeof numbers);
    add(item.key.data, item.key.len);
    add(item.value.data, item.value.len);
  });
  // Clients take 0 for a missing hash.  etcd hashes the name of its table first.
  if (hash == 0 && call.context().options.etcd_rules) add("key", 3);
  return hash;
}

Task<> hash_at_revision(Call& call, const pb::HashKVRequest& request,
                        pb::HashKVResponse* response) {
  auto revision = static_cast<uint64_t>(std::max<int64_t>(request.revision(), 0));
  const auto compute = [&](const Reader& reader) {
    revision = reader.revision();
    response->set_hash(hash_all_keys(call, reader));
  };
  co_await await_first_catch_up(call);
  const ClusterView cluster = co_await view_cluster(call);
  co_await read(call, read_options(KVS_READ_STALE, revision), compute, ReadCost::kScan);
  set_header(call, std::max(revision, cluster.revision), response->mutable_header());
  response->set_hash_revision(static_cast<int64_t>(revision));
  auto compacted = static_cast<int64_t>(cluster.compacted_revision);
  // For this revision, etcd returns the result that it has computed just before the compaction.
  if (request.revision() == compacted && call.context().options.etcd_rules)
    compacted = static_cast<int64_t>(cluster.earlier_compacted_revision);
  response->set_compact_revision(compacted == 0 ? -1 : compacted);
}

Task<> hash_latest(Call& call, const pb::HashRequest&, pb::HashResponse* response) {
  const pb::HashKVRequest latest;
  pb::HashKVResponse hashed;
  co_await hash_at_revision(call, latest, &hashed);
  *response->mutable_header() = hashed.header();
  response->set_hash(hashed.hash());
}

sdk::Download open_snapshot(Call& call) {
  const kvs_call caller = engine_call(call);
  const std::string& what = call.context().options.etcd_snapshot;
  const kvs_engine* const engine = call.context().engine.table();
  kvs_blob* blob = nullptr;
  sdk::call_engine(engine->blob_open, engine->ctx, &caller, what.c_str(), &blob);
  return {engine, blob};
}

// The engine's snapshot file, padded to whole blocks.
class PaddedSnapshot {
 public:
  explicit PaddedSnapshot(Call& call) : file_(open_snapshot(call)) {}

  // Returns the next piece, or an empty string at the end.  May block on the disk.
  std::string next() {
    std::string piece;
    if (!file_.read(kSnapshotPieceBytes, &piece)) {
      piece.resize((kSnapshotBlockBytes - bytes_ % kSnapshotBlockBytes) % kSnapshotBlockBytes);
    }
    bytes_ += piece.size();
    sha256_.update(piece);
    return piece;
  }

  std::string digest() {
    const Poco::DigestEngine::Digest& bytes = sha256_.digest();
    return {bytes.begin(), bytes.end()};
  }

 private:
  const sdk::Download file_;
  uint64_t bytes_ = 0;
  Poco::SHA2Engine sha256_{Poco::SHA2Engine::SHA_256};
};

// A download holds a view of the state and one of few slots, so it must not wait indefinitely.
Task<> await_snapshot_client(Call& call) {
  const uint64_t until_ns = call.now_ns() + call.context().options.send_timeout_ms * 1'000'000;
  call.check_active();
  while (!call.can_send()) {
    if (call.now_ns() >= until_ns) {
      throw Status(Code::kAborted, "the client stopped reading the snapshot (send_timeout_ms)");
    }
    co_await call.wait(until_ns);
  }
}

// A member that is cut off would deliver a backup that lacks acknowledged writes.
Task<> await_current_state(Call& call) {
  const auto nothing = [](sdk::Reader&) {};
  try {
    co_await api::read_even_if_fenced(call, api::exempted(engine_call(call)),
                                      sdk::read_options(KVS_READ_LINEARIZABLE), nothing);
  } catch (const EngineError& error) {
    if (error.is_access_error()) co_return;  // the download has rules of its own
    // The Go client would repeat UNAVAILABLE for ever.
    throw Status(Code::kFailedPrecondition,
                 "this member cannot confirm that it has all writes (" + error.message +
                     "): use another, or save its state with 'kvstore-client snapshot save "
                     "--consistency stale'");
  }
}

Task<> send_snapshot(Call& call, const pb::SnapshotRequest&) {
  co_await await_current_state(call);
  PaddedSnapshot snapshot(call);
  pb::SnapshotResponse response;
  response.set_version(call.context().options.storage_version());
  // The size is not known in advance.  This lower bound tells clients that more will follow.
  response.set_remaining_bytes(kSnapshotDigestBytes);
  const auto read_piece = [&] { response.set_blob(snapshot.next()); };
  while (true) {
    co_await run_blocking(call, read_piece);
    if (response.blob().empty()) break;
    call.send(response);
    co_await await_snapshot_client(call);
  }
  response.set_remaining_bytes(0);
  response.set_blob(snapshot.digest());
  call.send(response);
}

Task<> move_leader(Call& call, const pb::MoveLeaderRequest& request, pb::MoveLeaderResponse*) {
  co_await await_first_catch_up(call);
  const ClusterView cluster = co_await view_cluster(call);
  if (cluster.self != cluster.leader) throw etcd_error(Code::kFailedPrecondition, "not leader");
  const auto target = cluster.members.find(request.targetid());
  if (target == cluster.members.end() || !target->second.is_voter) {
    throw etcd_error(Code::kFailedPrecondition, "bad leader transferee");
  }
  nlohmann::json transfer;
  transfer["node_id"] = target->second.name;
  co_await control(call, "cluster.transfer", transfer);
}

// Methods that have no effect still refuse a client without a user.
Task<> require_user(Call& call) {
  co_await local_revision(call);
}

// The storage engines reclaim space automatically.  Only the log can be shortened on request.
Task<> defragment(Call& call, const pb::DefragmentRequest&, pb::DefragmentResponse*) {
  co_await require_user(call);
  if (call.context().options.etcd_refusals) co_await control(call, "admin.snapshot");
}

Task<> refuse_downgrade(Call& call, const pb::DowngradeRequest& request, pb::DowngradeResponse*) {
  co_await require_user(call);
  if (request.action() == pb::DowngradeRequest::CANCEL) {
    throw etcd_error(Code::kFailedPrecondition, "no inflight downgrade job");
  }
  throw Status(Code::kUnimplemented, "kvstore cannot be downgraded to a version of etcd");
}

}  // namespace

void add_maintenance_service(Router* router) {
  router->add(kProtocol, "/etcdserverpb.Maintenance/Status", report_status);
  router->add(kProtocol, "/etcdserverpb.Maintenance/Alarm", handle_alarm);
  router->add(kProtocol, "/etcdserverpb.Maintenance/Hash", hash_latest);
  router->add(kProtocol, "/etcdserverpb.Maintenance/HashKV", hash_at_revision);
  router->add(kProtocol, "/etcdserverpb.Maintenance/Snapshot", send_snapshot);
  router->add(kProtocol, "/etcdserverpb.Maintenance/MoveLeader", move_leader);
  router->add(kProtocol, "/etcdserverpb.Maintenance/Defragment", defragment);
  router->add(kProtocol, "/etcdserverpb.Maintenance/Downgrade", refuse_downgrade);
}

}  // namespace kvstore::grpc::etcd
