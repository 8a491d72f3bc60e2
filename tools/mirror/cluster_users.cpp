#include "mirror/cluster_users.hpp"

#include <atomic>
#include <thread>

#include "mirror/pump.hpp"

namespace kvstore::mirror {
namespace {

constexpr std::chrono::milliseconds kUsersPollPause{10};
// Copying beside the mirror of `default` would make that one begin again.
constexpr std::chrono::milliseconds kHomeMirrorPatience{300};
constexpr std::chrono::seconds kDirectoryPatience{5};

Failure copy_rules(Side& source, Side& target, Cluster& keyspace) {
  const auto is_behind = [&] {
    return target.status().position.events < source.status().head.events;
  };
  for (const auto end = Clock::now() + kHomeMirrorPatience; is_behind() && Clock::now() < end;) {
    std::this_thread::sleep_for(kUsersPollPause);
    if (Failure failed = target.refresh()) return failed;
  }
  if (is_behind()) {
    Failure failed = catch_up(source.source(), target);
    if (failed || (failed = target.refresh())) return failed;
  }
  return await_users(keyspace, target.status().rules_revision);
}

// Unless it `is_required`, a `default` without a mirror from this source is not an error.
Failure copy_cluster_users(const SideOptions& from, const SideOptions& to, Cluster& keyspace,
                           bool is_required, const client::CancelToken& cancel) {
  client::Result<Side> target = Side::open(to, cancel);
  if (target && (target->status().is_primary() || target->status().peer.own_rules))
    return std::nullopt;
  client::Result<Side> source = target ? Side::open(from, cancel) : target.error();
  Failure failed = failure_of(source);
  if (!failed && target->follows(*source) && target->status().role == kv::MirrorRole::kStandby) {
    failed = copy_rules(*source, *target, keyspace);
  } else if (!failed && is_required) {
    failed = waiting("it is not a standby of the source yet");
  }
  if (!failed || failed->code == "mirror_changed") return failed;
  // The keyspace needs no base for a failure of `default`.
  if (needs_base(*failed) || failed->code == "mirror_diverged") failed = waiting(failed->message);
  failed->message = "cannot copy the cluster users in 'default': " + failed->message;
  return failed;
}

}  // namespace

UsersCopier users_copier(SideOptions source, SideOptions target, client::CancelToken cancel) {
  return
      [source = std::move(source), target = std::move(target), cancel = std::move(cancel),
       copied = std::make_shared<std::atomic<uint64_t>>(0)](uint64_t revision, Cluster& keyspace) {
        if (revision == *copied) return Failure();
        Failure failed = copy_cluster_users(source, target, keyspace, /*is_required=*/true, cancel);
        if (!failed) *copied = revision;
        return failed;
      };
}

Failure catch_up_users(Side& source, Side& standby) {
  if (!has_cluster_root(source) || !has_cluster_root(standby)) return std::nullopt;
  return copy_cluster_users(options_of_default(source.given_options()),
                            options_of_default(standby.given_options()), standby.cluster(),
                            /*is_required=*/false, {});
}

Failure await_users(Cluster& keyspace, uint64_t rules_revision) {
  for (const auto end = Clock::now() + kDirectoryPatience; Clock::now() < end;) {
    const client::Result<kv::MirrorStatus> status = keyspace.status();
    if (!status || status->feature_level < kv::kIdentityLevel ||
        status->cluster_rules_revision >= rules_revision)
      return failure_of(status);
    std::this_thread::sleep_for(kUsersPollPause);
  }
  return waiting("the standby's leader does not have the newest cluster users");
}

SideOptions options_of_default(SideOptions options) {
  options.client.keyspace = "default";
  options.client.cluster.clear();
  return options;
}

}  // namespace kvstore::mirror
