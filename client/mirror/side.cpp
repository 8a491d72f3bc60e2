#include "mirror/side.hpp"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

namespace kvstore::mirror {

std::string SideOptions::address() const {
  std::vector<std::string> servers = client.servers;
  std::ranges::sort(servers);
  return fmt::format("{}{}", fmt::join(servers, ","),
                     client.keyspace.empty() ? "" : " (keyspace " + client.keyspace + ")");
}

client::Result<Side> Side::open(SideOptions options, const client::CancelToken& cancel) {
  Side side(std::move(options));
  const Failure failed = side.connect(cancel);
  if (failed) {
    if (side.options_.is_etcd || failed->code != "login_failed") return *failed;
    // A new target has no users until its first base brings them.
    side.options_.client.user = side.options_.client.password = "";
    side.options_.client.password_file.clear();
    if (side.connect(cancel) || side.status_.auth_on) return *failed;
  }
  if (side.options_.is_etcd) return side;
  if (side.status_.feature_level < kv::kMirrorLevel) {
    // Not a refusal, because a new cluster reaches its level only after a moment.
    return Error{client::ErrorKind::kNoLeader, "unsupported",
                 fmt::format("{} has feature level {}, and a mirror needs {}: finish its upgrade",
                             side.address(), side.status_.feature_level, kv::kMirrorLevel)};
  }
  side.options_.client.cluster = side.status_.cluster_id;
  return side;
}

Failure Side::connect(const client::CancelToken& cancel) {
  if (options_.is_etcd) {
    client::Result<etcd::Client> client = etcd::Client::create(options_.client, cancel);
    if (!client) return client.error();
    etcd_ = std::make_unique<etcd::Client>(std::move(*client));
    auto source = etcd_source(etcd_.get(), options_.etcd.get(), options_.client.timeout, cancel);
    if (!source) return source.error();
    source_ = std::move(*source);
  } else {
    client::Result<client::Client> client = client::Client::create(options_.client);
    if (!client) return client.error();
    client->limit_calls({.deadline = {}, .cancel = cancel});
    cluster_ = std::make_unique<Cluster>(std::move(*client));
    source_ = kvstore_source(cluster_.get());
  }
  return refresh();
}

Failure Side::refresh() {
  client::Result<kv::MirrorStatus> status = source_->status();
  if (status) {
    status_ = std::move(*status);
    return std::nullopt;
  }
  Error error = status.error();
  if (error.http_status == 404 && error.code != "keyspace_not_found") {
    Error wrong =
        refusal(address() +
                " does not serve mirrors: --from and --to need the HTTP port of a current "
                "kvstore, by default 8081");
    if (error.code == "http_404") wrong.code = error.code;
    return wrong;
  }
  if (error.code == "tls_required" && options_.is_etcd)
    error.message += ", or run this command on a member of etcd, with its loopback address";
  if (error.code == "no_user")
    error.message +=
        ": etcd has auth on, so pass --from-user root. Until then, a standby keeps its old users, "
        "and serves anyone if it was copied with auth off";
  if (error.http_status != 0) error.message = address() + ": " + error.message;
  return error;
}

kv::MirrorPeer Side::as_peer(kv::Strings prefixes, bool own_rules) const {
  kv::MirrorPeer peer{status_.cluster_id, address(), {}, std::move(prefixes), own_rules};
  if (status_.follows()) {
    peer.upstream = status_.peer.upstream;
    peer.upstream.insert(peer.upstream.begin(), status_.peer.id);
  }
  return peer;
}

Failure refresh_both(Side& first, Side& second) {
  if (first.status().cluster_id == second.status().cluster_id)
    return refusal("the source and the target are the same cluster, " + first.status().cluster_id);
  for (;;) {
    const uint64_t version = first.status().version;
    Failure failed = second.refresh();
    if (failed || (failed = first.refresh()) || first.status().version == version) return failed;
  }
}

Failure check_no_failover(const Side& first, const Side& second) {
  const bool is_first = first.status().epoch > second.status().epoch;
  const Side& primary = is_first ? first : second;
  const Side& former = is_first ? second : first;
  if (!primary.has_left(former, kv::Promotion::kFailover) || former.status().follows())
    return std::nullopt;
  return refusal(fmt::format("{} was promoted in place of {}, so their histories differ{}",
                             primary.address(), former.address(),
                             former.options().is_etcd ? "" : ": see 'mirror rejoin'"));
}

Failure promote_at(Side& standby, const kv::FeedPosition& position) {
  const Failure failed = standby.cluster().take(
      kv::PromoteStep{standby.status().version, kv::Promotion::kSwitch, position});
  return failed ? failed : standby.refresh();
}

Failure demote(Side& old_primary, const Side& successor) {
  const kv::MirrorStatus& its = successor.status();
  const kv::MirrorPeer peer{its.cluster_id, successor.address(), {}, {}, its.peer.own_rules};
  const Failure failed =
      old_primary.cluster().take(kv::DemoteStep{old_primary.status().version, peer, its.epoch});
  return failed ? failed : old_primary.refresh();
}

Failure follow_successor(Side& demoted, const Side& successor) {
  const kv::MirrorStatus& its = successor.status();
  const Failure failed = demoted.cluster().take(
      kv::FollowStep{demoted.status().version, successor.as_peer({}, its.peer.own_rules), its.epoch,
                     its.handover});
  return failed ? failed : demoted.refresh();
}

}  // namespace kvstore::mirror
