#include "node/node.hpp"

#include <algorithm>

#include "base/log.hpp"
#include "wire/frame.hpp"
#include "wire/peer_codec.hpp"

namespace kvstore::node {

void Node::add_verbs() {
  static constexpr VerbHandler<Node> kHandlers[] = {
      {"health", call_part<&Node::health_, &Health::check>},
      {"cluster.status", call_part<&Node::status_, &StatusReport::cluster_status>},
      {"cluster.members", call_part<&Node::status_, &StatusReport::cluster_members>},
      {kMemberHealthVerb, call_part<&Node::health_, &Health::check>},
      {"event.list", call_part<&Node::events_, &RecentEvents::list>},
      {"stats.put", call_part<&Node::stats_, &MemberStats::put>},
      {"stats.get", call_part<&Node::stats_, &MemberStats::get>},
      {kOwnStatsVerb, call_part<&Node::stats_, &MemberStats::own>},
      {"load.top", call_part<&Node::load_, &LoadSurvey::top>},
      {kOwnLoadVerb, call_part<&Node::load_, &LoadSurvey::own>},
      {"cluster.transfer", call_part<&Node::transfer_, &LeadershipTransfer::transfer>},
      {"admin.snapshot", call_part<&Node::log_, &LogCompactor::snapshot>},
      {"admin.compact", call_part<&Node::history_, &HistoryCompactor::compact>},
      {"admin.bump-revision", call_part<&Node::history_, &HistoryCompactor::bump_revision>},
      {"admin.raise-level", call_part<&Node::level_, &LevelRaiser::raise>},
      {"admin.hash", call_part<&Node::hashes_, &HashComparer::compare>},
      {"alarm.raise", call_part<&Node::alarms_, &AlarmVerbs::raise>},
      {"alarm.clear", call_part<&Node::alarms_, &AlarmVerbs::clear>},
      {kHashAtVerb, call_part<&Node::hashes_, &HashComparer::hash_at>},
      {kPartHashVerb, call_part<&Node::verification_, &Verification::part_hash>},
      {kPassResultVerb, call_part<&Node::verification_, &Verification::take_result>},
      {kMendReportVerb, call_part<&Node::damage_, &DamageControl::take_report>},
      {kMendReadVerb, call_part<&Node::damage_, &DamageControl::read>},
      {kSessionsVerb, call_part<&Node::sessions_, &SessionSharing::receive>},
      {"lease.grant", call_part<&Node::leases_, &Leases::grant>},
      {"lease.revoke", call_part<&Node::leases_, &Leases::revoke>},
      {"lease.keepalive", call_part<&Node::leases_, &Leases::keepalive>},
      {"lease.list", call_part<&Node::leases_, &Leases::list>},
      {"lease.get", call_part<&Node::leases_, &Leases::get>},
      {"ttl.get", call_part<&Node::leases_, &Leases::get_ttl>},
      {"namespace.put", call_part<&Node::namespaces_, &NamespaceVerbs::put>},
      {"namespace.get", call_part<&Node::namespaces_, &NamespaceVerbs::get>},
      {"namespace.list", call_part<&Node::namespaces_, &NamespaceVerbs::list>},
      {"namespace.delete", call_part<&Node::namespaces_, &NamespaceVerbs::remove>},
      // The access check before this handler is the verb's only purpose.
      {"auth.ticket", [](Node&, ControlPtr call) { call->finish(Code::kOk, {}, "{}"); }},
  };
  static_assert(handles_all_verbs(Verb::Server::kGroup, kHandlers));
  for (const VerbHandler<Node>& handler : kHandlers) router_.add(handler, this);
}

Node::Node(Start start, const Ports& ports)
    : ctx_(std::move(start.options), std::move(start.identity), std::move(start.restored),
           start.applied, ports) {
  add_verbs();
  ctx_.integrity() = std::move(start.integrity);
  verification_.resume();
  leases_.on_applied(start.applied.leases);
}

Node::~Node() {
  // Fail requests before any part is destroyed: completions may access the node.
  const Status why(Code::kCancelled, "the node is stopping");
  fail_waiting(why.code(), why.message());
  proposer_.fail_all(why.code(), why.message());
  snapshots_.finish_install(why);
}

void Node::tick() {
  if (failed()) return;
  const uint64_t now_ms = ctx_.now_ms();
  ctx_.step(raft::Tick{});
  proposer_.expire(now_ms);
  ctx_.supervisor().begin_tick(now_ms);
  const std::string no_leader = health_.missing_leader().why;
  forwarder_.expire(now_ms, no_leader);
  reads_.tick(now_ms, no_leader);
  health_.tick(now_ms, no_leader);
  hashes_.expire(now_ms);
  sessions_.tick(now_ms);

  ctx_.supervisor().tick(now_ms);
  // Repeat on every tick: a transfer may fail, and this node may be elected again.
  if (!ctx_.supervisor().check_serving().ok() || ctx_.draining() || damage_.is_long_mend())
    transfer_.step_down();

  log_.maybe_sync_state(now_ms);
  tasks_.maybe_save_holdings(now_ms);
  held_.expire(now_ms);
  log_.maybe_compact_log(now_ms);
  tasks_.maybe_sweep_uploads(now_ms);
  level_.maybe_raise();
  history_.maybe_compact();
  leases_.expire(now_ms);
  // These come last, because they may stop the node.
  verification_.tick(now_ms);
  if (!failed()) damage_.tick(now_ms);
}

// ---- requests

void Node::submit(std::vector<ProposalPtr> proposals) {
  level_.before_requests();
  router_.submit(std::move(proposals));
}

void Node::control(ControlPtr control) {
  level_.before_requests();
  router_.control(std::move(control));
}

void Node::ping(raft::NodeId member, uint64_t deadline_ms, std::function<void()> on_response) {
  if (failed() || ctx_.draining() || ctx_.removed()) return;
  auto on_outcome = [done = std::move(on_response)](ControlOutcome&& outcome) {
    if (!outcome.json.empty()) done();
  };
  forwarder_.ask_member(member, own_request(Addressee::kMember, kMemberHealthVerb, {}, deadline_ms,
                                            std::move(on_outcome)));
}

// ---- transport

bool Node::is_outside_cluster() const {
  const auto has_cluster = [](const auto& contact) {
    return contact.second.handshake.cluster != wire::ClusterId{};
  };
  return !identity().joined() &&
         (!peers_.refusal().empty() || std::ranges::any_of(peers_.contacts(), has_cluster));
}

bool Node::accepts_cluster(const wire::ClusterId& cluster) {
  return identity().joined() ? cluster == identity().cluster : ctx_.supervisor().join(cluster);
}

bool Node::accepts_messages_of(raft::NodeId from) {
  const PeerInfo* peer = peers_.find(from);
  if (peer == nullptr || peer->handshake.node != from.value) return false;
  // A peer that had no cluster at the time of its handshake can only have joined ours.
  if (peer->handshake.cluster == wire::ClusterId{}) return identity().joined();
  return accepts_cluster(peer->handshake.cluster);
}

void Node::on_message(raft::NodeId from, const SharedBytes& payload) {
  if (failed()) return;
  Result<wire::FrameKind> kind = wire::frame_kind(payload.view());
  if (!kind || !accepts_messages_of(from)) {
    ++ctx_.counters().messages_dropped;
    return;
  }
  peers_.on_heard(from, ctx_.now_ms());
  level_.before_requests();
  switch (*kind) {
    case wire::FrameKind::kRaft:
      // Its state lacks the keys, so it must neither apply entries nor get a read index.
      if (ctx_.is_host_only()) return;
      return messages_.receive(from, payload, log_.is_full());
    case wire::FrameKind::kForwardRequest:
      return router_.on_forward_request(from, payload);
    case wire::FrameKind::kControlRequest:
    case wire::FrameKind::kIdentifiedControlRequest:
      return router_.on_control_request(from, payload);
    case wire::FrameKind::kForwardResponse:
      return forwarder_.on_response(from, wire::decode_forward_response(payload));
    case wire::FrameKind::kControlResponse:
      return forwarder_.on_response(from, wire::decode_control_response(payload));
  }
}

void Node::on_connected(raft::NodeId peer) {
  peers_.set_connected(peer, true);
  if (is_provisional(peer)) return;
  peers_.on_connected(peer, ctx_.now_ms());
  events_.on_connection(peer, true);
  sessions_.on_connected(peer);
  ctx_.step(raft::PeerConnected{peer});
  ctx_.supervisor().on_connection(peer, Supervisor::Connection::kOpened);
  if (peer == raft().leader()) view_.publish();
}

void Node::on_disconnected(raft::NodeId peer) {
  peers_.set_connected(peer, false);
  if (is_provisional(peer)) return;
  ctx_.supervisor().on_connection(peer, Supervisor::Connection::kClosed);
  events_.on_connection(peer, false);
  forwarder_.on_disconnected(peer);
  ctx_.step(raft::PeerUnreachable{peer});
}

void Node::on_peer_writable(raft::NodeId peer, Lane lane) {
  if (lane != Lane::kLog) return;
  messages_.on_writable(peer);
  ctx_.supervisor().on_connection(peer, Supervisor::Connection::kWritable);
}

void Node::on_handshake(const wire::Handshake& handshake, raft::NodeId dialed) {
  peers_.on_handshake(handshake, dialed, ctx_.now_ms());
  ctx_.supervisor().on_handshake(handshake);
  if (ctx_.membership().find({handshake.node}) == nullptr) dialer_.refresh();
  if (raft::NodeId{handshake.node} == raft().leader()) view_.publish();
}

void Node::set_api_addresses(std::vector<std::pair<std::string, std::string>> addresses) {
  ctx_.mutable_identity().api_addresses = std::move(addresses);
  view_.publish();
}

void Node::set_history_limits(const HistoryLimits& limits) {
  configured_history_ = limits;
  ctx_.set_history_limits(overriding_history_.value_or(limits));
  history_.on_limits_changed();
  const bool keeps = limits == kKeepUntilCompacted;
  if (std::exchange(ctx_.mutable_identity().keeps_history, keeps) != keeps) view_.publish();
}

void Node::override_history_limits(const std::optional<HistoryLimits>& limits) {
  if (std::exchange(overriding_history_, limits) != limits) set_history_limits(configured_history_);
}

// ---- storage

void Node::on_persisted(uint64_t sequence) {
  ctx_.step(raft::LogPersisted{sequence});
}

void Node::on_loaded(raft::EntriesLoaded loaded) {
  ctx_.step(std::move(loaded));
}

void Node::on_applied(const AppliedReport& report) {
  if (failed()) return;
  record_applied(report);
  log_.on_applied();
  ctx_.step(raft::Applied{report.index, report.skipped});
  reads_.on_applied();
  history_.on_applied();
  ctx_.supervisor().on_applied();
  leases_.expire(ctx_.now_ms());
}

// The steps that applied entries and an installed snapshot have in common.
void Node::record_applied(const AppliedReport& report) {
  health_.log_alarms(report.alarms);
  ctx_.set_applied(report);
  reserve_.on_applied();
  count_unapplied_bytes();
  proposer_.on_applied();
  leases_.on_applied(report.leases);
  level_.on_applied();
  ctx_.supervisor().on_state_changed();
}

void Node::on_state_synced(raft::LogId durable) {
  if (!failed()) log_.on_state_synced(durable);
}

void Node::on_disk_space(uint64_t free_bytes, uint64_t needed_bytes) {
  if (failed()) return;
  count_unapplied_bytes();
  const bool became_low = reserve_.on_disk_space(free_bytes, needed_bytes);
  if (became_low) log_.sync_state(ctx_.now_ms());  // a sync allows log compaction
}

// A burst of writes can exceed the reserve between two reports of the free space.
void Node::count_unapplied_bytes() {
  const bool became_low =
      reserve_.on_unapplied_bytes(compaction_.bytes_after(ctx_.applied().index));
  if (became_low) log_.sync_state(ctx_.now_ms());
}

void Node::on_state_hash(const kv::StateHash& hash) {
  if (!failed()) hashes_.on_state_hash(hash);
}

void Node::on_hash_failed(uint64_t index) {
  hashes_.on_hash_failed(index);
  verification_.on_hash_failed(index);
}

// ---- damage

void Node::on_failed_read(const Status& why) {
  if (!failed()) damage_.on_failed_read(why);
}

void Node::on_findings(const Findings& found) {
  if (!failed()) damage_.on_findings(found);
}

void Node::on_apply_blocked(uint64_t index, const Status& why) {
  if (!failed()) damage_.on_apply_blocked(index, why);
}

void Node::on_mended(const Status& outcome) {
  if (failed()) return;
  if (outcome.ok()) {
    history_.on_state_replaced();
    if (!is_alone()) verification_.on_state_replaced();
  }
  damage_.on_mended(outcome);
}

void Node::on_lost_files(const std::string& problem) {
  if (!failed()) damage_.on_lost_files(problem);
}

// ---- snapshots

void Node::on_snapshot_sent(raft::NodeId peer, Code code, raft::LogId last) {
  if (!ctx_.supervisor().on_snapshot_sent(peer, code, last)) snapshots_.on_sent(peer, code, last);
}

void Node::on_snapshot_staged(raft::SnapshotStaged staged, const wire::ClusterId& cluster,
                              std::unique_ptr<StagedSnapshot> snapshot,
                              std::function<void(Status)> decided) {
  if (failed() || ctx_.installing() || !integrity().lost_files.empty() ||
      !accepts_cluster(cluster)) {
    decided(Status(Code::kBusy, "this node cannot install the snapshot now"));
    return;
  }
  const raft::SnapshotMeta meta = staged.meta;
  if (!snapshots_.begin_install(std::move(staged), std::move(decided))) return;
  process_output();  // earlier committed entries must reach the apply thread first
  ctx_.ports().snapshot->install(std::move(snapshot), meta);
}

void Node::on_snapshot_installed(const raft::SnapshotMeta& meta, const AppliedReport& report) {
  if (failed()) return;
  proposer_.on_log_replaced(meta.last.index);
  record_applied(report);
  history_.on_state_replaced();
  verification_.on_state_replaced();
  damage_.on_state_replaced();
  ctx_.step(raft::SnapshotInstalled{meta});
  log_.on_snapshot_installed(meta.last);
  on_configuration_changed();
  reads_.on_applied();
  snapshots_.finish_install(Status());
}

// ---- effects

void Node::flush() {
  // Each round may lead to another; a bound keeps one flush from starving the executor.
  for (int round = 0; round < 16 && !failed(); ++round) {
    messages_.report_unreachable();
    const bool received = !log_.is_full() && messages_.receive_waiting();
    level_.before_requests();
    router_.resubmit_waiting();
    reads_.request_index();
    manager_.pump(raft(), ctx_.membership(), ctx_.now_ms(),
                  [this](raft::Event event) { ctx_.step(std::move(event)); });
    transfer_.settle();
    if (!process_output() && !received) break;
  }
  if (failed()) return;
  if (ctx_.membership().is_removed(identity().id) && !raft().configuration_change_pending())
    on_removed();
  view_.publish_if_settled();
  ctx_.supervisor().on_flushed();
  if (!ctx_.removed()) return;
  // The members do not talk to a removed node, so its waiting requests would only time out.
  proposer_.fail_all(Code::kIndeterminate, kRemovedMessage);
  fail_waiting(Code::kClosed, kRemovedMessage);
}

namespace {

// No write waits for these messages, so they follow those to the voters and the apply.
std::vector<raft::Message> take_messages_to_learners(raft::Output* out,
                                                     const raft::Configuration& members) {
  std::vector<raft::Message> taken;
  if (out->role_changed || out->configuration_changed) return taken;
  std::erase_if(out->messages, [&](raft::Message& message) {
    if (members.is_voter(message.to)) return false;
    taken.push_back(std::move(message));
    return true;
  });
  return taken;
}

}  // namespace

// A member without files must acknowledge no command.  Until one arrives, it still takes part in
// elections, so that the cluster can serve reads and snapshots.
bool Node::may_write(const raft::LogWrite& write) {
  if (integrity().lost_files.empty()) return true;
  const auto is_command = [](const raft::Entry& e) { return e.kind == raft::EntryKind::kCommand; };
  drops_log_writes_ = drops_log_writes_ || std::ranges::any_of(write.entries, is_command);
  return !drops_log_writes_;
}

// Passes the pending Raft output to the ports. Returns false if it was empty.
bool Node::process_output() {
  if (failed()) return false;
  raft::Output out = std::exchange(ctx_.output(), {});
  if (out.damage) {
    stop_for(Status(Code::kCorrupt, std::move(*out.damage), Reason::kContradicted));
    return false;
  }
  bool any = out.role_changed || out.configuration_changed || !out.log_writes.empty() ||
             !out.messages.empty() || !out.committed.empty() || !out.loads.empty() ||
             !out.reads.empty() || !out.proposals.empty() || !out.send_snapshots.empty();
  for (raft::LogWrite& write : out.log_writes) {
    log_.on_appended(write.entries);
    for (const raft::Entry& entry : write.entries)
      ctx_.counters().appended_bytes += entry.data.size();
    if (may_write(write)) ctx_.ports().log->write(std::move(write));
  }
  if (!out.log_writes.empty()) count_unapplied_bytes();
  reads_.publish_local_reads();
  std::vector<raft::Message> to_learners = take_messages_to_learners(&out, raft().configuration());
  messages_.send(std::move(out.messages));
  if (out.configuration_changed) on_configuration_changed();
  if (failed()) return false;
  if (out.role_changed) on_role_changed();
  for (const raft::ProposeResult& result : out.proposals) manager_.on_proposed(result);
  if (!out.committed.empty()) proposer_.apply(std::move(out.committed));
  messages_.send(std::move(to_learners));
  for (const raft::LoadRequest& request : out.loads) ctx_.ports().log->load(request);
  for (const raft::ReadResult& result : out.reads) reads_.on_index(result);
  for (raft::NodeId peer : out.send_snapshots) snapshots_.send(peer);
  return any;
}

void Node::on_role_changed() {
  events_.on_role_changed();
  if (raft().leader() != known_leader_) {
    known_leader_ = raft().leader();
    forwarder_.on_leader_changed();
    if (known_leader_) {
      ++ctx_.counters().leader_changes;
      peers_.set_refusal({});
    }
    KVS_LOG(kInfo, "node", "role={} term={} leader={:016x}", role_name(raft().role()),
            raft().term().value, known_leader_.value);
  }
  dialer_.invalidate();
  level_.maybe_raise();  // in a new cluster this is the first command
  leases_.maybe_begin_leading();
  view_.publish();
}

void Node::on_configuration_changed() {
  Result<Membership> decoded = Membership::decode(raft().configuration());
  if (!decoded) return stop_for(decoded.status());
  ctx_.set_membership(std::move(*decoded));
  events_.on_configuration_changed();
  dialer_.refresh();
  dialer_.invalidate();  // refresh again when the change is committed
  view_.publish();
  ctx_.supervisor().on_configuration_changed();
}

// ---- stopping

void Node::on_removed() {
  if (ctx_.removed()) return;
  ctx_.set_removed();
  ctx_.supervisor().on_removed();
  view_.publish();
}

void Node::begin_shutdown() {
  ctx_.set_draining();
  reads_.fail_all(Code::kCancelled, "the node is shutting down");
  hashes_.cancel_waits("the node is shutting down");
  verification_.cancel("the node is shutting down");
  transfer_.step_down();
}

bool Node::may_stop() const {
  if (failed()) return true;
  bool only_voter = raft().configuration().voter_count() <= 1;
  bool idle = proposer_.idle() && forwarder_.idle() && forwarded_requests() == 0;
  return idle && (!ctx_.leads() || only_voter);
}

void Node::stop_for(const Status& why) {
  fail(why);
  ctx_.ports().observer->on_fatal(why);
}

void Node::fail(const Status& why) {
  if (failed()) return;
  ctx_.set_failure(why);
  if (why.code() == Code::kClosed || why.code() == Code::kEnd) {
    KVS_LOG(kInfo, "node", "{}", why.message());
  } else {
    KVS_LOG(kError, "node", "stopped: {}", why.to_string());
  }
  reads_.stop_local_reads();
  const std::string message = "this node stopped: " + why.message();
  proposer_.fail_all(Code::kIndeterminate, message);
  fail_waiting(Code::kClosed, message);
  snapshots_.finish_install(why);
}

// Fails all requests other than the proposals in the log.
void Node::fail_waiting(Code code, const std::string& message) {
  reads_.fail_all(code, message);
  verification_.cancel(message);
  forwarder_.fail_all(code, message);
  manager_.fail_all(code, message);
  ctx_.supervisor().fail_all(code, message);
  held_.fail_all(code, message);
  hashes_.fail_all(code, message);
  transfer_.fail_all(code, message);
}

}  // namespace kvstore::node
