#include "mirror/pairing.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "kv/mirror/roles.hpp"

namespace kvstore::mirror {
namespace {

using Action = Pairing::Action;
using kv::MirrorRole;
using kv::Promotion;

// Returns what to do with `former` if `primary` has taken its place.
std::optional<Pairing> succession(Side& primary, Side& former) {
  if (primary.status().epoch <= former.status().epoch || former.status().follows())
    return std::nullopt;
  const bool has_switched = primary.has_left(former, Promotion::kSwitch);
  const bool has_failed_over = primary.has_left(former, Promotion::kFailover);
  if (has_switched && former.status().role == MirrorRole::kDemoted && former.has_peer(primary))
    return Pairing{Action::kReverse, primary, former};
  // A copy of prefixes does not stand in for its whole source.
  if ((has_switched || has_failed_over) &&
      (former.options().is_etcd || primary.status().peer.prefixes.empty()))
    return Pairing{Action::kFence, primary, former};
  return std::nullopt;
}

// The server checks the leases and the rules.  A store of format 1 can have keys at revision 1.
client::Result<bool> is_unused(Side& side) {
  const kv::MirrorStatus& status = side.status();
  if (status.head.revision > 1 || status.role == MirrorRole::kStandby) return false;
  const client::Result<kv::DataPage> keys = side.source().read_digests({});
  if (!keys) return keys.error();
  return keys->data.empty();
}

// Explains why the target needs --force.
std::string other_data(const Side& source, const Side& target) {
  const kv::MirrorStatus& status = target.status();
  if (target.follows(source))
    return "the target is a copy of other prefixes than those of --prefix";
  if (status.is_primary())
    return fmt::format("the target {} is a primary with other data", target.address());
  return fmt::format(
      "the target belongs to cluster {} at {}, but the source is cluster {}, so it "
      "is another one, or was restored or created again",
      status.peer.id, status.peer.address, source.status().cluster_id);
}

}  // namespace

client::Result<Pairing> pair_sides(Side& from, Side& to, const RunOptions& options) {
  if (const auto pairing = succession(to, from)) return *pairing;
  if (const auto pairing = succession(from, to)) return *pairing;
  if (from.follows(to) && to.has_peer(from) && !to.status().follows() && to.status().epoch != 0)
    return Pairing{Action::kContinue, to, from};
  if (std::ranges::count(from.as_peer({}, false).upstream, to.status().cluster_id) != 0)
    return refusal("the source is itself a copy of the target, so the mirror would form a circle");
  if (to.follows(from) && to.status().peer.prefixes == options.prefixes)
    return Pairing{Action::kContinue, from, to};
  const kv::MirrorStatus& target = to.status();
  if ((target.promotion == Promotion::kSwitch || target.promotion == Promotion::kFailover) &&
      target.peer.prefixes.empty()) {
    return refusal(
        fmt::format("{} has taken over as the primary, so no mirror replaces its data: pass it as "
                    "--from, and a new cluster as --to",
                    to.address()));
  }
  if (!options.force) {
    const client::Result<bool> is_free =
        to.has_left(from, Promotion::kDetach) ? false : is_unused(to);
    if (!is_free) return is_free.error();
    if (!*is_free) return refusal(other_data(from, to), "mirror_diverged");
  }
  return Pairing{Action::kStart, from, to};
}

client::Result<kv::FollowStep> first_step(const Side& source, const Side& target,
                                          const RunOptions& options) {
  const kv::MirrorStatus& its = source.status();
  // The rules of a source without auth would leave a secured target without its users.
  const bool own_rules = !options.prefixes.empty() || (target.status().auth_on && !its.auth_on);
  const client::ClientOptions& given = options.to.client;
  if (its.auth_on && !own_rules && given.user.empty() && given.token.empty() &&
      given.tls.cert_file.empty()) {
    return refusal(
        "the source has auth on, and so will the standby: pass --to-user root and "
        "--to-password-file with the source's password");
  }
  if (its.feature_level > target.status().feature_level) {
    return refusal(
        fmt::format("the source has feature level {}, and the target only {}: upgrade "
                    "the target first",
                    its.feature_level, target.status().feature_level));
  }
  return kv::FollowStep{target.status().version, source.as_peer(options.prefixes, own_rules),
                        its.epoch, its.head,
                        options.force || target.status().role == MirrorRole::kCopying};
}

std::string ways_out(const Side& source, const Side& target) {
  const uint64_t its = source.status().head.revision, own = target.status().head.revision;
  const char* keep = target.status().role == MirrorRole::kStandby
                         ? "To keep the standby's data, run 'mirror promote'"
                         : "Check that --from and --to are not swapped";
  if (kv::check_replaceable(own, its).ok())
    return fmt::format("{}. To delete all data of {}, pass --force", keep, target.address());
  return fmt::format(
      "{}. The source is only at revision {}, and the target at {}, so a copy needs a new cluster "
      "or keyspace",
      keep, its, own);
}

}  // namespace kvstore::mirror
