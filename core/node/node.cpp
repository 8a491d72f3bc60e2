#include "node/node.hpp"

#include <algorithm>
#include <map>
#include <utility>

#include "base/log.hpp"
#include "kv/apply/state_machine.hpp"
#include "kv/commands/command_codec.hpp"

namespace kvstore::node {
namespace {

constexpr uint64_t kSweepIntervalMaxMs = 10'000;

// Returns the first number for requests to other nodes. It is far from the numbers used before a
// restart, so that late responses do not match new requests.
uint64_t first_number(uint64_t seed, uint64_t wall_ms) {
  return (seed ^ wall_ms * 0x9e3779b97f4a7c15u) >> 2;
}

}  // namespace

AppliedReport AppliedReport::of(kv::StateMachine* machine) {
  return {machine->progress(), {machine->applied_index()}, 0, machine->take_lease_changes()};
}

Node::Node(Start start, const Ports& ports)
    : options_(std::move(start.options)),
      identity_(std::move(start.identity)),
      ports_(ports),
      reads_(options_.revision_waiters_max),
      lease_(options_.clock_drift_percent),
      freshness_(first_number(options_.raft.seed, ports.clock->wall_ms()) | 1,
                 ports.clock->now_ms()),
      forwards_(first_number(options_.raft.seed, ports.clock->wall_ms())),
      peers_(ports.transport),
      bootstrap_(identity_.name, options_.bootstrap, options_.initial_members, options_.peers),
      new_cluster_(start.new_cluster),
      compaction_(options_.trailing_entries, options_.trailing_bytes),
      retention_(options_.history),
      lease_seed_(first_number(~options_.raft.seed, ports.clock->wall_ms())),
      applied_(std::move(start.applied)),
      last_token_(first_number(options_.raft.seed, ports.clock->wall_ms())) {
  KVS_ASSERT(identity_.id && identity_.id == options_.raft.id);
  // The recovered state may exist only in the page cache. It is known to be durable only up to the
  // log's base. The first tick requests a sync; until that finishes, the log keeps the rest.
  state_durable_ = start.restored.log.base();
  synced_index_ = state_durable_.index;
  unsynced_bytes_ = options_.sync_bytes;
  raft_ = std::make_unique<raft::RaftNode>(options_.raft, std::move(start.restored));
  limit_appends();
  last_sync_ms_ = ports_.clock->now_ms();
  log_clock_.on_applied(applied_.newest_time_ms, last_sync_ms_);
  reads_.on_applied(applied_.index, raft_->term(), applied_.revision);
  retention_.reset(applied_);
  apply_leases(std::exchange(applied_.leases, {}));
  identity_.version_max = options_.feature_level_max;
  identity_.version_min = std::max(wire::kVersionMin, applied_.feature_level);
  identity_.initial_members = bootstrap_.list_hash();
  on_configuration_changed();
  publish_view();
}

Node::~Node() {
  // Fail requests before any data member is destroyed: completions may access the node.
  reads_.fail_all(Code::kCancelled, "the node is stopping");
  forwards_.fail_all(Code::kCancelled, "the node is stopping");
  manager_.fail_all(Code::kCancelled, "the node is stopping");
  for (AddCall& move : moves_) move.control->finish(Code::kCancelled, "the node is stopping");
  fail_held_calls(Code::kCancelled, "the node is stopping");
  hashes_.fail_all(Code::kCancelled, "the node is stopping");
  end_comparison(Code::kCancelled, "the node is stopping");
  if (transfer_.control) {
    std::exchange(transfer_, {}).control->finish(Code::kCancelled, "the node is stopping");
  }
  proposals_.fail_all(Code::kCancelled, "the node is stopping");
  if (install_decided_) {
    std::exchange(install_decided_, nullptr)(Status(Code::kCancelled, "the node is stopping"));
  }
}

void Node::step(raft::Event event) {
  if (failed()) return;
  raft_->step(std::move(event), &out_);
}

void Node::tick() {
  if (failed()) return;
  uint64_t now_ms = ports_.clock->now_ms();
  step(raft::Tick{});
  proposals_.expire(now_ms);
  seek_cluster(now_ms);
  const std::string no_leader = missing_leader().why;
  if (leads() && raft_->any_space_low()) {
    forwards_.expire(
        now_ms, {Code::kNoSpace,
                 "a disk is nearly full, and space from earlier deletes is still being reclaimed"});
  } else {
    forwards_.expire(
        now_ms, {Code::kUnreachable,
                 no_leader.empty() ? "the leader did not accept the request in time" : no_leader});
  }
  reads_.tick(now_ms, options_.read_retry_ms, no_leader);
  log_missing_leader(no_leader, now_ms);
  hashes_.expire(now_ms);
  check_moves(now_ms);
  manager_.check_role_waits(*raft_, membership_, now_ms,
                            [this](const std::string& name) { return obstacle_of(name); });
  search_members(now_ms);
  remove_silent(now_ms);
  redial_admitted(now_ms);
  if (dialing_stale_) refresh_dialing();
  settle_removals();
  check_foreign_claim(now_ms);
  // An unresponsive successor blocks the transfer for one election timeout. Then try another.
  if (draining_) start_leadership_transfer();
  maybe_sync_state(now_ms);
  maybe_save_holdings(now_ms);
  expire_held_calls(now_ms);
  apply_delay_.look(raft_->commit_index(), applied_.index, now_ms);
  if (now_ms - compacted_ms_ >= options_.sync_interval_ms) compact_log(!space_low_);
  maybe_sweep_uploads(now_ms);
  maybe_raise_level();
  maybe_compact_history();
  maybe_end_leases(now_ms);
}

void Node::on_persisted(uint64_t sequence) {
  step(raft::LogPersisted{sequence});
}

void Node::on_loaded(raft::EntriesLoaded loaded) {
  step(std::move(loaded));
}

void Node::on_applied(const AppliedReport& report) {
  if (failed()) return;
  unsynced_bytes_ += report.bytes;
  applied_ = report;
  log_clock_.on_applied(report.newest_time_ms, ports_.clock->now_ms());
  apply_leases(std::exchange(applied_.leases, {}));
  on_level(report.feature_level);
  proposals_.on_applied(report.index);
  step(raft::Applied{report.index});
  reads_.on_applied(report.index, raft_->term(), report.revision);
  retention_.on_applied(applied_);
  maybe_compact_history();
  maybe_end_leases(ports_.clock->now_ms());
}

void Node::on_state_synced(raft::LogId durable) {
  if (failed()) return;
  sync_running_ = false;
  state_durable_ = std::max(state_durable_, durable);
  compact_log(!space_low_);
  settle_snapshot_calls();
}

// Runs after each state sync. Also runs periodically, because the entries that peers need change.
void Node::compact_log(bool keep_tail) {
  compacted_ms_ = ports_.clock->now_ms();
  if (install_decided_) return;  // the log is about to be replaced
  // The sync report can arrive before the applied report for the same entries. Also, entries can be
  // applied before they are on the local disk, if a quorum of other nodes has them.
  raft::Index droppable =
      std::min({state_durable_.index, raft_->applied_index(), raft_->durable_index()});
  const raft::Index slowest = follow_peers();
  raft::Index upto =
      compaction_.upto(raft_->log(), droppable, slowest, ports_.clock->now_ms(), keep_tail);
  if (upto <= raft_->log().base().index) return;
  raft::LogId id{*raft_->log().term_at(upto), upto};
  step(raft::LogCompacted{upto});
  ports_.log->compact(id);
}

// Passes peer progress to the compaction policy. Returns the smallest match index of active peers.
raft::Index Node::follow_peers() {
  const std::vector<raft::PeerStatus> peers = raft_->peers();
  if (peers.empty()) compaction_.release_all();
  raft::Index slowest = raft_->log().last().index;
  for (const raft::PeerStatus& peer : peers) {
    compaction_.follow(peer.id, peer.match);
    if (peer.state == raft::PeerStatus::State::kSnapshot) continue;
    if (peer.recently_active && !peer.reverted) {
      slowest = std::min(slowest, peer.match);
    } else {
      compaction_.release(peer.id);
    }
  }
  return slowest;
}

void Node::on_snapshot_sent(raft::NodeId peer, Code code, raft::LogId last) {
  const bool ok = code == Code::kOk;
  if (ok) {
    ++counters_.snapshots_sent;
    compaction_.hold(peer, last.index, ports_.clock->now_ms() + options_.snapshot_hold_ms);
  } else if (code != Code::kTimeout && code != Code::kBusy) {
    compaction_.release(peer);
  }
  step(raft::SnapshotSent{peer, ok, last});
}

void Node::on_snapshot_staged(raft::SnapshotStaged staged, const wire::ClusterId& cluster,
                              std::unique_ptr<StagedSnapshot> snapshot,
                              std::function<void(Status)> decided) {
  if (failed() || install_decided_ || cluster == wire::ClusterId{} ||
      (!identity_.joined() && !adopt(cluster)) || identity_.cluster != cluster) {
    decided(Status(Code::kBusy, "this node cannot install the snapshot now"));
    return;
  }
  if (Result<Membership> membership = Membership::decode(staged.meta.configuration); !membership) {
    decided(membership.status());
    return;
  }
  raft::SnapshotMeta meta = staged.meta;
  step(std::move(staged));
  KVS_ASSERT(out_.snapshot_decision.has_value());
  switch (*std::exchange(out_.snapshot_decision, std::nullopt)) {
    case raft::SnapshotDecision::kAlreadyHave:
      decided(Status::ok());
      return;
    case raft::SnapshotDecision::kStale:
      decided(Status(Code::kConflict, "the snapshot is stale"));
      return;
    case raft::SnapshotDecision::kInstall:
      break;
  }
  install_decided_ = std::move(decided);
  KVS_LOG(kInfo, "node", "installing snapshot index={} term={}", meta.last.index.value,
          meta.last.term.value);
  carry_out();  // earlier committed entries must reach the apply thread first
  ports_.snapshot->install(std::move(snapshot), meta);
}

void Node::on_snapshot_installed(const raft::SnapshotMeta& meta, const AppliedReport& report) {
  if (failed()) return;
  ++counters_.snapshots_installed;
  proposals_.fail_up_to(meta.last.index);
  proposals_.on_applied(meta.last.index);
  applied_ = report;
  log_clock_.on_applied(report.newest_time_ms, ports_.clock->now_ms());
  apply_leases(std::exchange(applied_.leases, {}));
  on_level(report.feature_level);
  retention_.reset(applied_);
  state_durable_ = meta.last;
  synced_index_ = meta.last.index;
  step(raft::SnapshotInstalled{meta});
  settle_snapshot_calls();
  on_configuration_changed();
  reads_.on_applied(report.index, raft_->term(), report.revision);
  if (install_decided_) std::exchange(install_decided_, nullptr)(Status::ok());
}

void Node::flush() {
  // Each round may lead to another; a bound keeps one flush from starving the executor.
  for (int round = 0; round < 16 && !failed(); ++round) {
    for (raft::NodeId peer : std::exchange(unreachable_, {})) step(raft::PeerUnreachable{peer});
    resubmit_waiting();
    ask_reads();
    manager_.pump(*raft_, membership_, ports_.clock->now_ms(),
                  [this](raft::Event event) { step(std::move(event)); });
    check_transfer();
    if (!carry_out()) break;
  }
  if (view_unsettled_ && !failed() && !raft_->configuration_change_pending()) publish_view();
}

// Passes the pending Raft output to the ports. Returns false if it was empty.
bool Node::carry_out() {
  if (failed()) return false;
  raft::Output out = std::exchange(out_, {});
  if (out.damage) {
    stop_for(Status(Code::kCorrupt, std::move(*out.damage)));
    return false;
  }
  bool any = out.role_changed || out.configuration_changed || !out.log_writes.empty() ||
             !out.messages.empty() || !out.committed.empty() || !out.loads.empty() ||
             !out.reads.empty() || !out.proposals.empty() || !out.send_snapshots.empty();
  for (raft::LogWrite& write : out.log_writes) {
    uint64_t bytes = 0;
    for (const raft::Entry& e : write.entries) bytes += entry_bytes(e);
    if (!write.entries.empty()) compaction_.on_appended(write.entries.back().id.index, bytes);
    ports_.log->write(std::move(write));
  }
  publish_local_reads();
  send_messages(std::move(out.messages));
  if (out.configuration_changed) on_configuration_changed();
  if (failed()) return false;
  if (out.role_changed) on_role_changed();
  for (const raft::ProposeResult& result : out.proposals) manager_.on_proposed(result);
  if (!out.committed.empty()) apply(std::move(out.committed));
  for (const raft::LoadRequest& request : out.loads) ports_.log->load(request);
  for (const raft::ReadResult& result : out.reads) reads_.on_result(result, raft_->term());
  for (raft::NodeId peer : out.send_snapshots) send_snapshot(peer);
  return any;
}

void Node::send_messages(std::vector<raft::Message> messages) {
  // Appends share the LOG lane so that they stay in order. Other messages are small and must not
  // wait behind them.
  std::map<std::pair<raft::NodeId, Lane>, std::vector<wire::EncodedMessage>> batches;
  for (raft::Message& m : messages) {
    if (m.type == raft::MessageType::kAppendReply || m.type == raft::MessageType::kHeartbeatReply)
      m.token = freshness_.token(ports_.clock->now_ms());
    Lane lane = m.type == raft::MessageType::kAppend ? Lane::kLog : Lane::kControl;
    batches[{m.to, lane}].push_back(wire::encode_message(m));
  }
  for (auto& [key, batch] : batches) {
    Status sent = send_to(key.first, key.second, std::move(batch));
    if (!sent && key.second == Lane::kLog) unreachable_.push_back(key.first);
  }
}

void Node::apply(std::vector<raft::Entry> committed) {
  ApplyBatch batch;
  for (size_t i = 0; i < committed.size(); ++i) {
    if (CommittedPtr proposal = proposals_.commit(committed[i].id)) {
      batch.proposals.emplace_back(i, std::move(proposal));
    }
  }
  batch.entries = std::move(committed);
  ports_.state->apply(std::move(batch));
}

void Node::send_snapshot(raft::NodeId peer) {
  const uint64_t now_ms = ports_.clock->now_ms();
  compaction_.hold_again(peer, applied_.index, now_ms, now_ms + options_.snapshot_hold_ms);
  ports_.snapshot->send(peer, raft_->term());
}

void Node::on_role_changed() {
  if (raft_->leader() != known_leader_) {
    known_leader_ = raft_->leader();
    next_resubmit_ms_ = 0;
    if (known_leader_) {
      ++counters_.leader_changes;
      peers_.set_refusal({});
    }
    KVS_LOG(kInfo, "node", "role={} term={} leader={:016x}", role_name(raft_->role()),
            raft_->term().value, known_leader_.value);
  }
  dialing_stale_ = true;
  maybe_raise_level();  // in a new cluster this is the first command
  maybe_begin_leases();
  publish_view();
}

void Node::on_configuration_changed() {
  Result<Membership> decoded = Membership::decode(raft_->configuration());
  if (!decoded) return stop_for(decoded.status());
  membership_ = std::move(*decoded);
  refresh_dialing();
  dialing_stale_ = true;  // refresh again when the change is committed
  publish_view();
}

void Node::publish_view() {
  identity_.empty = is_empty();
  NodeView view;
  view.cluster = identity_.cluster;
  view.id = identity_.id;
  view.role = raft_->role();
  view.term = raft_->term();
  view.leader = raft_->leader();
  view.identity = identity_;
  view.membership = membership_;
  // Do not validate handshakes against an uncommitted configuration. It may never commit, and a
  // member that it removes may be the leader that decides its outcome.
  view_unsettled_ = raft_->configuration_change_pending();
  if (view_unsettled_) {
    auto settled = Membership::decode(raft_->configuration_at(raft_->applied_index()));
    // A new cluster has no committed configuration yet, but its members must be able to connect.
    if (settled && settled->members().empty())
      settled = Membership::decode(Membership::bootstrap(membership_.members()));
    if (settled) view.membership = std::move(*settled);
  }
  if (const MemberInfo* leader = membership_.find(view.leader)) {
    view.leader_name = leader->name;
    view.leader_address = leader->address;
  }
  if (view.leader == identity_.id) {
    view.leader_api_addresses = identity_.api_addresses;
  } else if (const PeerInfo* peer = peers_.find(view.leader)) {
    view.leader_api_addresses = peer->hello.api_addresses;
  }
  ports_.observer->on_view(view);
}

void Node::maybe_sync_state(uint64_t now_ms) {
  bool due =
      now_ms - last_sync_ms_ >= options_.sync_interval_ms || unsynced_bytes_ >= options_.sync_bytes;
  // A storage engine frees space when it syncs, which may become possible without a new write.
  if (due && (space_low_ || applied_.index > synced_index_)) sync_state(now_ms);
}

void Node::sync_state(uint64_t now_ms) {
  if (sync_running_) return;
  sync_running_ = true;
  last_sync_ms_ = now_ms;
  unsynced_bytes_ = 0;
  synced_index_ = applied_.index;
  ports_.state->sync();
}

void Node::maybe_save_holdings(uint64_t now_ms) {
  if (now_ms - holdings_saved_ms_ < options_.sync_interval_ms) return;
  holdings_saved_ms_ = now_ms;
  std::vector<raft::Holding> holdings = raft_->holdings();
  if (holdings == saved_holdings_) return;
  saved_holdings_ = holdings;
  ports_.observer->save_holdings(std::move(holdings));
}

void Node::maybe_sweep_uploads(uint64_t now_ms) {
  if (now_ms - last_sweep_ms_ < std::min(options_.upload_idle_ms, kSweepIntervalMaxMs)) return;
  last_sweep_ms_ = now_ms;
  if (!raft_->leader_ready() || applied_.open_uploads == 0) return;
  const uint64_t time_ms = log_clock_.read(now_ms);
  const uint64_t idle_before_ms = time_ms - std::min(time_ms, options_.upload_idle_ms);
  if (applied_.oldest_upload_ms >= idle_before_ms) return;
  auto sweep = std::make_unique<Proposal>();
  sweep->command = kv::encode_command(kv::SweepUploads{idle_before_ms});
  sweep->deadline_ms = now_ms + 60'000;
  sweep->may_forward = false;
  sweep->done = Completion<ProposalOutcome>([](ProposalOutcome&&) {});
  std::vector<ProposalPtr> one;
  one.push_back(std::move(sweep));
  propose_local(std::move(one));
}

void Node::begin_shutdown() {
  draining_ = true;
  reads_.fail_all(Code::kCancelled, "the node is shutting down");
  hashes_.fail_all(Code::kCancelled, "the node is shutting down");
  for (ControlPtr& ask : forwards_.take_settled(
           [](raft::NodeId, const Control& control) { return control.verb == kHashAtVerb; })) {
    ask->finish(Code::kCancelled, "the node is shutting down");
  }
  start_leadership_transfer();
}

// Transfers leadership to the most up-to-date live voter. Does nothing if there is no other voter
// or a transfer is in progress.
void Node::start_leadership_transfer() {
  if (leads() && !raft_->transferring() && raft_->configuration().voter_count() > 1) {
    step(raft::TransferLeadership{raft::kNoNode});
  }
}

bool Node::may_stop() const {
  if (failed()) return true;
  bool only_voter = raft_->configuration().voter_count() <= 1;
  bool idle = proposals_.size() == 0 && forwards_.size() == 0 && forwarded_requests_ == 0;
  return idle && (!leads() || only_voter);
}

void Node::stop_for(const Status& why) {
  fail(why);
  ports_.observer->on_fatal(why);
}

void Node::fail(const Status& why) {
  if (failed()) return;
  failure_ = why;
  if (why.code() == Code::kClosed) {
    KVS_LOG(kInfo, "node", "{}", why.message());
  } else {
    KVS_LOG(kError, "node", "stopped: {}", why.to_string());
  }
  // Stop local reads: the state cannot be trusted. Keep the commit index, because a reader may
  // already have seen the lease.
  LocalReads none;
  none.commit = raft_->commit_index();
  ports_.observer->on_local_reads(none);
  const std::string message = "this node stopped: " + why.message();
  proposals_.fail_all(Code::kIndeterminate, message.c_str());
  reads_.fail_all(Code::kClosed, message.c_str());
  forwards_.fail_all(Code::kClosed, message.c_str());
  manager_.fail_all(Code::kClosed, message);
  for (AddCall& move : std::exchange(moves_, {})) move.control->finish(Code::kClosed, message);
  fail_held_calls(Code::kClosed, message);
  hashes_.fail_all(Code::kClosed, message);
  end_comparison(Code::kClosed, message);
  if (transfer_.control) std::exchange(transfer_, {}).control->finish(Code::kClosed, message);
  if (install_decided_) std::exchange(install_decided_, nullptr)(why);
}

}  // namespace kvstore::node
