#include "node/reads/reads.hpp"

#include <utility>

#include <fmt/format.h>

#include "node/arguments.hpp"

namespace kvstore::node {

Reads::Reads(Context& ctx)
    : ctx_(ctx),
      table_(ctx.options().revision_waiters_max),
      last_token_(first_number(ctx.options().raft.seed, ctx.ports().clock)),
      lease_(ctx.options().clock_drift_percent),
      freshness_(last_token_ | 1, ctx.now_ms()) {
  on_applied();
}

void Reads::add(ReadPtr read) {
  if (read->consistency == Consistency::kStale) {
    add_stale(std::move(read));
  } else if (read->consistency == Consistency::kLease && lease_holds(ctx_.now_ms())) {
    ++ctx_.counters().lease_reads;
    table_.add_confirmed(std::move(read), ctx_.raft().commit_index(), ctx_.raft().term());
  } else if (!read->may_forward && !ctx_.leads()) {
    read->fail(Code::kNotLeader, "this node is not the leader");
  } else {
    table_.add(std::move(read), ctx_.applied().revision);
  }
}

void Reads::add_stale(ReadPtr read) {
  if (read->max_staleness_ms != 0) {
    const std::optional<uint64_t> age_ms = staleness_ms(ctx_.now_ms());
    if (!age_ms || *age_ms > read->max_staleness_ms) {
      ++ctx_.counters().too_stale_reads;
      read->fail(Code::kUnreachable,
                 age_ms ? fmt::format("this node's state may be {} ms old, more than the {} ms "
                                      "allowed",
                                      *age_ms, read->max_staleness_ms)
                        : "the age of this node's state is not known yet",
                 Reason::kTooStale);
      return;
    }
  }
  table_.add(std::move(read), ctx_.applied().revision);
}

std::optional<uint64_t> Reads::staleness_ms(uint64_t now_ms) const {
  if (lease_holds(now_ms) && ctx_.applied().index >= ctx_.raft().commit_index()) return 0;
  if (freshness_.fresh_ms() == 0) return std::nullopt;
  return now_ms - freshness_.fresh_ms();
}

uint64_t Reads::state_age_ms() const {
  const uint64_t now_ms = ctx_.now_ms();
  return staleness_ms(now_ms).value_or(now_ms - freshness_.start_ms());
}

// A token proves it, but takes two heartbeats.  The commit index of an append is there at once.
bool Reads::has_caught_up() const {
  return freshness_.fresh_ms() != 0 || ctx_.leads() ||
         (first_commit_ && ctx_.applied().index >= *first_commit_);
}

void Reads::request_index() {
  if (!table_.has_unasked() || !ctx_.raft().leader()) return;
  uint64_t token = ++last_token_;
  table_.ask(token, ctx_.now_ms());
  ctx_.step(raft::ReadIndexRequest{token});
}

void Reads::on_applied() {
  table_.on_applied(ctx_.applied().index, ctx_.raft().term(), ctx_.applied().revision);
}

void Reads::on_sending(raft::Message* message) const {
  if (message->type == raft::MessageType::kAppendReply ||
      message->type == raft::MessageType::kHeartbeatReply)
    message->token = freshness_.token(ctx_.now_ms());
}

void Reads::on_received(const raft::Message& message) {
  if (!first_commit_ && message.type == raft::MessageType::kAppend &&
      message.term >= ctx_.raft().term())
    first_commit_ = message.commit;
  if (message.type == raft::MessageType::kHeartbeat)
    freshness_.on_heartbeat_token(message.token, message.match, ctx_.now_ms());
}

uint64_t Reads::on_poll(const Control& poll) {
  Arguments fields(poll.json);
  const uint64_t token = fields.number("token").value_or(0);
  const raft::Index changed{fields.number("changed_index").value_or(0)};
  if (fields.first_error().ok() && fields.has("changed_index"))
    freshness_.on_heartbeat_token(token, changed, ctx_.now_ms());
  return freshness_.token(ctx_.now_ms());
}

void Reads::publish_local_reads() {
  LeadershipState state;
  state.leads = ctx_.leads();
  state.term = ctx_.raft().term();
  if (state.leads) {
    state.ready = ctx_.raft().leader_ready();
    state.read_round = ctx_.raft().read_round();
    state.confirmed_round = ctx_.raft().confirmed_round();
    state.commit = ctx_.raft().commit_index();
    state.lease = ctx_.raft().lease();
  }
  lease_.observe(state, ctx_.now_ms());
  if (lease_.confirmed())
    freshness_.on_known(lease_.confirmed()->at_ms, lease_.confirmed()->commit);
  freshness_.on_applied(ctx_.applied().index);
  ctx_.ports().observer->on_local_reads(
      {lease_.until_ms(), ctx_.raft().commit_index(), freshness_.fresh_ms()});
}

void Reads::stop_local_reads() {
  // Keep the commit index, because a reader may already have seen the lease.
  ctx_.ports().observer->on_local_reads({.commit = ctx_.raft().commit_index()});
}

}  // namespace kvstore::node
