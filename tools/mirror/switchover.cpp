#include "mirror/switchover.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "mirror/etcd_context.hpp"
#include "mirror/etcd_switch.hpp"
#include "mirror/pump.hpp"

namespace kvstore::mirror {
namespace {

// Each round copies what arrived during the previous one, so that little is left for the pause.
constexpr int kCatchUpRounds = 2;

Failure check_switch(const Side& from, const Side& to) {
  const kv::MirrorStatus& source = from.status();
  if (Failure failed = check_no_failover(from, to)) return failed;
  if (!to.follows(from) && std::ranges::count(to.status().peer.upstream, source.cluster_id) != 0 &&
      to.status().follows()) {
    return refusal(fmt::format("{} is not a standby of {} itself: switch to {} first", to.address(),
                               from.address(), to.status().peer.address));
  }
  if (!to.follows(from)) {
    return refusal(fmt::format("{} is not a standby of {}: {}", to.address(), from.address(),
                               from.follows(to) ? "it is its source, so exchange --from and --to"
                                                : "see 'mirror status'"));
  }
  if (to.status().report.has_diverged || !kv::can_continue(from.status(), to.status()))
    return refusal("the source has lost changes that the standby has: see 'mirror status'");
  if (to.status().role == kv::MirrorRole::kCopying)
    return refusal("the first copy is not complete: let 'mirror run' finish it");
  if (!to.status().peer.prefixes.empty())
    return refusal(
        "a copy of prefixes cannot replace its source: stop their writers, and use 'mirror promote "
        "--detach'");
  if (!source.is_primary() && !(source.role == kv::MirrorRole::kDemoted && from.has_peer(to)))
    return refusal(
        fmt::format("{} is not the primary: see {}", from.address(), source.peer.address));
  return std::nullopt;
}

client::Result<Side> open_default(const Side& side) {
  SideOptions options = side.options();
  options.client.keyspace = "default";
  options.client.cluster.clear();
  return Side::open(options);
}

// The revocations of cluster users travel with `default`, whose mirror may be behind.
Failure catch_up_users(Side& from, Side& to) {
  if (!has_cluster_root(from) || !has_cluster_root(to)) return std::nullopt;
  client::Result<Side> source = open_default(from);
  client::Result<Side> target = source ? open_default(to) : source.error();
  Failure failed = !target ? target.error() : Failure();
  if (!failed && target->follows(*source) && !target->status().peer.own_rules)
    failed = catch_up(source->source(), *target);
  if (failed) failed->message = "cannot copy the cluster users in 'default': " + failed->message;
  return failed;
}

Failure switch_kvstore(Side& from, Side& to, const Log& log) {
  if (from.status().is_primary()) {
    Failure failed = check_permission(to);
    if (!failed) failed = check_permission(from);
    if (const auto step = kv::update_step(from.status(), to.status()); step && !failed)
      failed = to.take(*step);
    if (!failed) failed = catch_up_users(from, to);
    for (int round = 0; round < kCatchUpRounds && !failed; round++)
      failed = catch_up(from.source(), to);
    if (!failed) failed = check_can_write(from, to);
    if (failed || (failed = from.take(kv::demote_step(to.status(), from.status())))) return failed;
    // The status is newer than the step, and its handover must be that of this switch.
    if (from.status().role != kv::MirrorRole::kDemoted || !from.has_peer(to))
      return refusal("the role of the source has changed", "mirror_changed");
    log(fmt::format("{} refuses writes after revision {}.", from.address(),
                    from.status().handover.revision));
    log("If this command is interrupted, run it again.");
  }
  const Failure failed = catch_up(from.source(), to);
  return failed ? failed : promote_at(to, from.status().handover);
}

void warn_of_rules(const Side& from, const Side& to, const Log& log) {
  if (from.status().auth_on != to.status().auth_on) {
    const bool secures = to.status().auth_on;
    log(fmt::format("Warning: auth is on in {}, but anyone can read the keys in {}.",
                    (secures ? to : from).address(), (secures ? from : to).address()));
  }
  if (to.status().peer.own_rules)
    log("Warning: users, roles and namespaces are not copied between these clusters.");
  if (const std::string risk = warning_of_raft_port(to); !risk.empty())
    log("Warning: " + risk + ".");
}

Failure try_switch(Side& from, Side& to, std::chrono::milliseconds patience, const Log& log) {
  Failure failed = refresh_both(to, from);
  if (!failed && !to.has_left(from, kv::Promotion::kSwitch)) {
    failed = check_switch(from, to);
    if (!failed) failed = check_encryption(from, to);
    if (!failed)
      failed = from.options().is_etcd ? switch_etcd(from, to, patience, log)
                                      : switch_kvstore(from, to, log);
  }
  if (failed || (failed = refresh_both(to, from))) return failed;
  if (from.options().is_etcd) return finish_etcd_switch(from, to);
  if (from.status().is_primary())
    return refusal(from.address() + " was promoted again meanwhile: see 'mirror status'");
  const bool must_follow =
      from.status().role == kv::MirrorRole::kDemoted && to.has_left(from, kv::Promotion::kSwitch);
  return must_follow ? from.take(kv::reverse_step(to.status(), from.status())) : Failure();
}

}  // namespace

Failure switch_over(Side& from, Side& to, std::chrono::milliseconds patience, const Log& log) {
  Failure failed;
  do {
    failed = try_switch(from, to, patience, log);
  } while (failed && failed->code == "mirror_changed");
  if (!failed) warn_of_rules(from, to, log);
  if (!failed && to.status().feature_level < kv::kLineageLevel)
    log("Warning: older servers do not report a full quota. Check that the new primary takes "
        "puts.");
  if (failed && failed->kind == client::ErrorKind::kUnauthenticated && !to.status().auth_on)
    failed->message += "; the copied users have turned auth on, so run this command again";
  if (failed && failed->code == "differs")
    failed->message += "; copy it again with 'mirror run --force'";
  if (failed && needs_base(*failed))
    failed->message = "the standby is too far behind, so let 'mirror run' copy a new base first: " +
                      failed->message;
  if (failed && failed->code == "no_space")
    failed->message = to.address() + " cannot take over: " + failed->message;
  if (failed && (failed->kind != client::ErrorKind::kRefused || failed->code == "no_space") &&
      from.status().role == kv::MirrorRole::kDemoted)
    failed->message += "; the old primary already refuses writes, so run this command again";
  if (failed && from.options().is_etcd && from.options().etcd->has_alarm) {
    failed->message +=
        "; etcd may already refuse writes, so run this command again. To stay with etcd, check "
        "that 'mirror status' shows a standby, and run 'etcdctl alarm disarm'";
  }
  return failed;
}

}  // namespace kvstore::mirror
