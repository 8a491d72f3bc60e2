#include "mirror/pairing.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "common/process.hpp"
#include "kv/mirror/roles.hpp"
#include "mirror/verify.hpp"

namespace kvstore::mirror {
namespace {

using Action = kv::Pairing::Action;
using kv::MirrorRole;
using kv::Promotion;

// The rules of a source without auth would leave a secured target without its users.
bool keeps_own_rules(const Side& source, const Side& target, const kv::Strings& prefixes) {
  return !prefixes.empty() || (target.status().auth_on && !source.status().auth_on);
}

// Explains why the target needs --force.
std::string other_data(const Side& source, const Side& target) {
  const kv::MirrorSide& status = target.status();
  if (target.follows(source))
    return "the target is a copy of other prefixes than those of --prefix";
  if (status.is_primary())
    return fmt::format("the target {} is a primary with other data", target.address());
  const kv::Fork fork = kv::find_fork(source.status().lineage, status.lineage);
  if (fork.is_known && kv::distance_of(fork.first) != kv::Timeline::Cause::kRestore) {
    return kv::shared_revision(source.status(), status) < status.head.revision
               ? diverged(source, target).message
               : fmt::format("the target already belongs to {}", status.peer.address);
  }
  return fmt::format(
      "the target belongs to cluster {} at {}, but the source is cluster {}, so it "
      "is another one, or was restored or created again",
      status.peer.id, status.peer.address, source.status().cluster_id);
}

bool can_rejoin(const Side& primary, const Side& former) {
  return !primary.options().is_etcd &&
         kv::plan_rejoin(primary.status(), former.status(), /*force=*/false).objection ==
             kv::Rejoin::Objection::kNone;
}

Error taken_over(const Side& from, const Side& to) {
  return refusal(fmt::format(
      "{} has taken over as the primary, so no mirror replaces its data: {}", to.address(),
      !from.options().is_etcd && can_rejoin(to, from)
          ? "the histories of both clusters differ, so choose one, and pass it to 'mirror rejoin' "
            "as --from"
          : "pass it as --from, and a new cluster as --to"));
}

// After a rejoin, a mirror can be left between two standbys that have other sources.
bool is_left_over(const kv::MirrorSide& from, const kv::MirrorSide& to) {
  const kv::Fork fork = kv::find_fork(from.peer_lineage, to.peer_lineage);
  return from.follows() && to.follows() && !to.has_peer(from) && fork.is_known &&
         fork.first.empty() && kv::distance_of(fork.second) <= kv::Timeline::Cause::kFailover;
}

}  // namespace

client::Result<Pairing> pair_sides(Side& from, Side& to, const RunOptions& options) {
  const auto [action, is_reversed] =
      kv::pair_sides(from.status(), to.status(), options.prefixes, options.force);
  if (action == Action::kCircle)
    return refusal("the source is itself a copy of the target, so the mirror would form a circle");
  if (action == Action::kTakenOver) return taken_over(from, to);
  if (action == Action::kStart && !options.force) {
    if (is_left_over(from.status(), to.status())) {
      return refusal(fmt::format(
          "{} follows {}, and {} follows {}, so this mirror is not needed: run one for each pair",
          from.address(), from.status().peer.address, to.address(), to.status().peer.address));
    }
    // The server checks the leases and the rules.
    const bool is_taken =
        to.has_left(from, Promotion::kDetach) || to.status().role == MirrorRole::kStandby;
    const client::Result<bool> is_free = is_taken ? false : has_had_no_keys(to);
    if (!is_free) return is_free.error();
    if (!*is_free) return refusal(other_data(from, to), "mirror_diverged");
  }
  return is_reversed ? Pairing{action, to, from} : Pairing{action, from, to};
}

client::Result<kv::FollowStep> first_step(const Pairing& pairing, const RunOptions& options) {
  const auto& [action, source, target] = pairing;
  const kv::MirrorSide& its = source.status();
  const bool moves = action == Action::kMove;
  const bool own_rules = (options.part ? options.part->own_rules
                                       : keeps_own_rules(source, target, options.prefixes)) ||
                         (moves && target.status().peer.own_rules);
  const client::ClientOptions& given = options.to.client;
  if (its.auth_on && !own_rules && given.user.empty() && given.token.empty() &&
      given.tls.cert_file.empty()) {
    return refusal(
        "the source has auth on, and so will the standby: pass --to-user root and "
        "--to-password-file with the source's password");
  }
  const bool closes_target = its.auth_on && !own_rules && !target.status().auth_on;
  if (closes_target && given.tls.cert_file.empty() && has_cluster_root(source)) {
    return refusal(
        "the source's root is a cluster user, whose password a copy of this keyspace would lack: "
        "first run 'auth on' in the target's cluster, or mirror 'default'");
  }
  if (Failure failed = own_rules ? Failure() : check_raft_port(source, target, options))
    return *failed;
  if (its.feature_level > target.status().feature_level) {
    return refusal(
        fmt::format("the source has feature level {}, and the target only {}: upgrade "
                    "the target first",
                    its.feature_level, target.status().feature_level));
  }
  kv::FollowStep step =
      kv::follow_step(its, target.status(), its.as_peer(options.prefixes, own_rules));
  step.force = !moves && options.force;
  // An etcd that was created again has the same id, so two copies need not have the same history.
  if (its.is_etcd && !step.lineage.empty()) step.lineage.back().time_ms = tools::unix_time_ms();
  return step;
}

Failure check_raft_port(const Side& source, const Side& target, const RunOptions& options) {
  const kv::MirrorSide& its = target.status();
  if (!source.status().auth_on || its.auth_on || !its.has_open_raft_port || its.allows_plaintext ||
      options.allows_open_raft_port)
    return std::nullopt;
  return refusal(fmt::format(
      "the source has auth on, but anyone who can reach the Raft port of {} could bypass it: set "
      "tls.peers to 'required' there. To accept the risk, pass --allow-open-raft-port",
      its.address));
}

client::Result<bool> has_keys_after_fork(const Side& source, Side& standby) {
  const kv::Fork fork = kv::find_fork(source.status().lineage, standby.status().peer_lineage);
  if (!fork.is_known || standby.status().position.revision <= fork.revision) return false;
  for (Digests keys(&standby.source(), {});;) {
    const auto key = keys.next();
    if (!key) return key.error();
    if (*key == nullptr || (*key)->revision > fork.revision) return *key != nullptr;
  }
}

// A store of format 1 can have keys at revision 1.
client::Result<bool> has_had_no_keys(Side& side) {
  if (side.status().head.revision > 1) return false;
  const client::Result<kv::DataPage> keys = side.source().read_digests({});
  if (!keys) return keys.error();
  return keys->data.empty();
}

Error diverged(const Side& source, const Side& standby) {
  const uint64_t shared = kv::shared_revision(source.status(), standby.status());
  return refusal(
      fmt::format("{} has writes{} that {} lacks", standby.address(),
                  shared == 0 ? "" : fmt::format(" after revision {}", shared), source.address()),
      "mirror_diverged");
}

std::string ways_out(const Side& source, const Side& target) {
  const uint64_t its = source.status().head.revision, own = target.status().head.revision;
  std::string keep = target.status().role == MirrorRole::kStandby
                         ? "To keep the standby's data, run 'mirror promote'"
                         : "Check that --from and --to are not swapped";
  const bool rejoins = can_rejoin(source, target);
  if (rejoins) {
    keep += fmt::format(". To save the writes of {} and let it follow {}, run 'mirror rejoin'",
                        target.address(), source.address());
  }
  if (kv::check_replaceable(own, its).ok())
    return fmt::format("{}. To delete all data of {}, pass --force", keep, target.address());
  if (rejoins) return keep;
  return fmt::format(
      "{}. The source is only at revision {}, and the target at {}, so a copy needs a new cluster "
      "or keyspace",
      keep, its, own);
}

}  // namespace kvstore::mirror
