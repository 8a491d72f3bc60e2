// Runs parts of a node without the Node: a Context with real Raft on ports that record their calls.
#pragma once

#include <map>
#include <string>
#include <vector>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "node/context.hpp"
#include "node/requests/proposer.hpp"
#include "table_testing.hpp"

namespace kvstore::node {

struct FakePorts : Clock, Executor, LogPort, StatePort, TransportPort, SnapshotPort, ObserverPort {
  uint64_t time_ms = 1'000;
  Status send_status;
  Status save_status;

  std::vector<std::function<void()>> posted;
  std::vector<ApplyBatch> batches;
  std::vector<SharedBytes> sent;  // the first part of each message
  std::map<raft::NodeId, std::string> dialed;
  raft::LogId compacted;
  int syncs = 0;
  NodeView view;
  LocalReads local_reads;

  Ports all() { return {this, this, this, this, this, this, this}; }

  uint64_t now_ms() override { return time_ms; }
  uint64_t wall_ms() override { return time_ms; }
  void post(std::function<void()> work) override { posted.push_back(std::move(work)); }
  void write(raft::LogWrite) override {}
  void load(const raft::LoadRequest&) override {}
  void compact(raft::LogId upto) override { compacted = upto; }
  void apply(ApplyBatch batch) override { batches.push_back(std::move(batch)); }
  void sync() override { ++syncs; }
  void read_lease_keys(uint64_t, const std::string&, uint64_t,
                       std::function<void(Result<kv::LeaseKeys>)>) override {}
  void read_key_ttl(const std::string&, std::function<void(Result<kv::KeyTtl>)>) override {}
  void read_namespaces(std::function<void(Result<std::vector<kv::Namespace>>)>) override {}
  Status send(raft::NodeId, Lane, std::vector<wire::EncodedMessage> messages) override {
    if (!send_status.ok()) return send_status;
    for (const wire::EncodedMessage& message : messages) sent.push_back(message.parts.front());
    return {};
  }
  Status set_peer(raft::NodeId id, const std::string& address) override {
    dialed[id] = address;
    return {};
  }
  void remove_peer(raft::NodeId id) override { dialed.erase(id); }
  void send(raft::NodeId, raft::Term) override {}
  void install(std::unique_ptr<StagedSnapshot>, const raft::SnapshotMeta&) override {}
  void on_local_reads(const LocalReads& reads) override { local_reads = reads; }
  void on_view(const NodeView& published) override { view = published; }
  Status save_identity(const Identity&) override { return save_status; }
  void save_holdings(std::vector<raft::Holding>) override {}
  void on_fatal(const Status&) override {}
};

// Node n1, with the parts that most others need. The test plays the disk and the state machine.
struct PartFixture {
  static constexpr raft::NodeId kN1{1}, kN2{2};
  static constexpr uint64_t kTimeoutMs = 5'000;

  Ends ends;
  FakePorts ports;
  Context ctx = make_context(&ports);  // empty until lead() or follow()
  PeerDirectory peers{&ports};
  HeldCalls held;
  Forwarder forwarder{ctx};
  LevelCheck level{ctx, peers};
  DiskReserve reserve{ctx};
  Proposer proposer{ctx, level, reserve, forwarder, held};

  // Makes n1 the leader of a cluster whose only other member is the learner n2.
  void lead() {
    raft::Configuration configuration = two_voters();
    configuration.set({.id = kN2, .voter = false, .auto_promote = false});
    follow(configuration);
    ctx.step(raft::Campaign{});
    commit();
    REQUIRE(ctx.raft().leader_ready());
    report([](AppliedReport& applied) { applied.feature_level = kv::kFeatureLevelFloor; });
  }

  // Makes n1 a follower of n2.
  void follow(const raft::Configuration& configuration = two_voters()) {
    raft::Entry entry;
    entry.id = {{1}, {1}};
    entry.kind = raft::EntryKind::kConfiguration;
    entry.data = SharedBytes(configuration.encode());
    entry.crc = raft::entry_crc(entry.id, entry.kind, entry.data.view());
    raft::Message append = message_from_n2(raft::MessageType::kAppend);
    append.entries.push_back(entry);
    ctx.step(raft::MessageReceived{append});
    commit();
  }

  // Persists and applies what Raft has output. Each command succeeds with `result`.
  void commit(const kv::OpResult& result = {}) {
    raft::Output& out = ctx.output();
    while (!out.log_writes.empty())
      ctx.step(raft::LogPersisted{std::exchange(out.log_writes, {}).back().sequence});
    ctx.set_membership(Membership::decode(ctx.raft().configuration()).value());
    if (out.committed.empty()) return;
    proposer.apply(std::exchange(out.committed, {}));
    const ApplyBatch& batch = ports.batches.back();
    for (const auto& [offset, proposal] : batch.proposals) {
      ProposalOutcome outcome;
      outcome.at = batch.entries[offset].id;
      outcome.result.ops = {result};
      proposal->finish(std::move(outcome));
    }
    report([&](AppliedReport& applied) { applied.index = batch.entries.back().id.index; });
    ctx.step(raft::Applied{ctx.applied().index});
    run_posted();
  }

  // Changes what the state machine has reported.
  void report(const std::function<void(AppliedReport&)>& change) {
    AppliedReport applied = ctx.applied();
    change(applied);
    ctx.set_applied(applied);
    proposer.on_applied();
  }

  void run_posted() {
    for (const auto& work : std::exchange(ports.posted, {})) work();
  }
  uint64_t advance(uint64_t ms) { return ports.time_ms += ms; }
  uint64_t uncommitted() const {
    return ctx.raft().log().last().index.value - ctx.raft().commit_index().value;
  }

  ProposalPtr proposal(const kv::Command& command) {
    ProposalPtr made = make_proposal(&ends, ports.time_ms + kTimeoutMs);
    made->command = kv::encode_command(command);
    return made;
  }
  ControlPtr call(std::string json = {}) {
    ControlPtr control = make_control(&ends, ports.time_ms + kTimeoutMs);
    control->json = std::move(json);
    return control;
  }
  // Removes and returns the outcome of the only control request that has completed.
  ControlOutcome outcome() {
    REQUIRE(ends.controls.size() == 1);
    return std::exchange(ends.controls, {}).front();
  }
  nlohmann::json response() { return nlohmann::json::parse(outcome().json); }

  static raft::Configuration two_voters() {
    return Membership::bootstrap(std::vector<MemberInfo>{{kN1, "n1", "h1:1"}, {kN2, "n2", "h2:1"}});
  }
  static raft::Message message_from_n2(raft::MessageType type) {
    raft::Message message;
    message.type = type;
    message.from = kN2;
    message.to = kN1;
    message.term = {1};
    return message;
  }
  static wire::Handshake handshake_of(uint64_t node, uint32_t version_max = wire::kVersionMax) {
    wire::Handshake handshake;
    handshake.node = node;
    handshake.name = fmt::format("n{}", node);
    handshake.raft_address = fmt::format("h{}:1", node);
    handshake.version_max = version_max;
    return handshake;
  }
  static Context make_context(FakePorts* fakes) {
    Options options;
    Identity identity;
    identity.id = options.raft.id = kN1;
    identity.name = "n1";
    identity.raft_address = "h1:1";
    return {options, identity, {{}, raft::RaftLog({}, 1 << 20), {}, {}}, {}, fakes->all()};
  }
};

}  // namespace kvstore::node
