#include "mirror/side.hpp"

#include <algorithm>

#include <kvstore/sdk/text/json.hpp>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "common/plaintext.hpp"
#include "lib/cluster_pin.hpp"

namespace kvstore::mirror {
namespace {

// Returns the status at each listed server that responds, if there are several.
std::vector<kv::MirrorSide> read_each_server(const Side& side) {
  constexpr std::chrono::seconds kNodeTimeout{2};
  std::vector<kv::MirrorSide> found;
  SideOptions one = side.options();
  if (one.client.servers.size() == 1) return found;
  one.client.timeout = kNodeTimeout;
  for (const std::string& server : side.options().client.servers) {
    one.client.servers = {server};
    if (const auto node = Side::open(one)) found.emplace_back(node->status()).address = server;
  }
  return found;
}

}  // namespace

std::string SideOptions::address() const {
  std::vector<std::string> servers = client.servers;
  std::ranges::sort(servers);
  return fmt::format("{}{}", fmt::join(servers, ","),
                     client.keyspace.empty() ? "" : " (keyspace " + client.keyspace + ")");
}

client::Result<Side> Side::open(SideOptions options, const client::CancelToken& cancel) {
  if (!options.is_etcd && options.client.cluster.empty())
    options.client.cluster = client::kFirstCluster;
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
  if (side.status_.feature_level < kv::kFeatureLevelFloor) {
    // Not a refusal, because a new cluster reaches its level only after a moment.
    return Error{client::ErrorKind::kNoLeader, "unsupported",
                 fmt::format("{} has feature level {}, and a mirror needs {}: finish its upgrade",
                             side.address(), side.status_.feature_level, kv::kFeatureLevelFloor)};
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
    status_ = {std::move(*status), address(), options_.is_etcd};
    status_.complete_lineages(status_.cluster_id);  // etcd and older versions send none
    return std::nullopt;
  }
  Error error = status.error();
  if (error.http_status == 404 && error.code != "keyspace_not_found") {
    Error wrong =
        refusal(address() +
                " does not serve mirrors: --from and --to need the HTTP port of a current "
                "kvstore, by default 8081. For etcd, use --from-etcd");
    if (error.code == "http_404") wrong.code = error.code;
    return wrong;
  }
  if (error.code == "tls_required" && options_.is_etcd)
    error.message += ", or run this command on a member of etcd, with its loopback address";
  if (error.code == "no_user") error.message += ": etcd has auth on, so pass --from-user root";
  if (error.http_status != 0) error.message = address() + ": " + error.message;
  return error;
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

std::string both_promoted(const std::string& first, const std::string& second) {
  return fmt::format(
      "{} and {} were both promoted: choose one, and pass it to 'mirror rejoin' as --from", first,
      second);
}

Failure check_no_failover(const Side& first, const Side& second) {
  if (first.follows(second) || second.follows(first)) return std::nullopt;
  const kv::Fork fork = kv::find_fork(first.status().lineage, second.status().lineage);
  const auto has_failed_over = [](const Side& side, const Side& other, kv::Branch branch) {
    return kv::distance_of(branch) == kv::Timeline::Cause::kFailover ||
           (side.has_left(other, kv::Promotion::kFailover) && !other.status().follows());
  };
  const bool is_first = has_failed_over(first, second, fork.first);
  const bool is_second = has_failed_over(second, first, fork.second);
  if (!is_first && !is_second) return std::nullopt;
  if (is_first && is_second) return refusal(both_promoted(first.address(), second.address()));
  const Side& former = is_first ? second : first;
  return refusal(fmt::format("{} was promoted in place of {}, so their histories differ{}",
                             (is_first ? first : second).address(), former.address(),
                             former.options().is_etcd ? "" : ": see 'mirror rejoin'"));
}

Failure check_can_write(const Side& source, Side& standby) {
  // The leader refuses this while a disk is nearly full.  No store has the version.
  Failure failed = standby.cluster().take(kv::ApplyStep{UINT64_MAX});
  if (failed && failed->code != "mirror_changed") return failed;
  // Each node has its own quota, and any of them may lead.
  client::Result<kv::MirrorStatus> status = standby.cluster().status();
  if (!status) return status.error();
  for (const kv::MirrorSide& node : read_each_server(standby)) {
    if (status->put_error.empty() && !node.put_error.empty())
      status->put_error = fmt::format("at {}, {}", node.address, node.put_error);
  }
  if (status->put_error.empty() || status->put_error == source.status().put_error)
    return std::nullopt;
  return refusal(status->put_error, "no_space");
}

client::Result<bool> needs_encryption(Side& side) {
  if (side.options().is_etcd || side.options().allows_plaintext) return false;
  return tools::is_encrypted(side.cluster().client());
}

Failure check_encryption(Side& source, Side& standby) {
  const client::Result<bool> is_needed = needs_encryption(source);
  if (!is_needed || !*is_needed) return failure_of(is_needed);
  const client::Result<client::ClusterStatus> status = standby.cluster().client().status();
  if (!status) return status.error();
  std::string plain = tools::plaintext_member(*status);
  std::vector<kv::MirrorSide> nodes = read_each_server(standby);
  nodes.push_back(standby.status());
  for (const kv::MirrorSide& node : nodes) {
    if (node.stores_plaintext) plain = node.address;
  }
  if (plain.empty()) return std::nullopt;
  return refusal(
      fmt::format("{} is encrypted, but {} is not: give its nodes encryption.key, or pass "
                  "--allow-plaintext",
                  source.address(), plain),
      tools::kPlaintextRefused);
}

Error open_standby_refusal() {
  return refusal(
      "the source has auth on, but anyone could read this copy, which has its own users: turn auth "
      "on there, or pass --allow-open-standby",
      "open_standby");
}

bool has_cluster_root(Side& side) {
  if (side.status().is_etcd) return false;
  const auto auth = side.cluster().client().auth_json("GET", "");
  auto status = sdk::parse_json<nlohmann::json>(auth ? *auth : "");
  return status.is_object() && status["unified"] == true;
}

Failure check_permission(Side& side) {
  // No store has this version, so nothing changes.
  Failure failed = side.cluster().take(kv::ReportStep{UINT64_MAX});
  return failed && failed->code == "mirror_changed" ? std::nullopt : failed;
}

std::string warning_of_raft_port(const Side& standby) {
  const kv::MirrorSide& its = standby.status();
  if (!its.auth_on || its.peer.own_rules || !its.has_open_raft_port || its.allows_plaintext)
    return "";
  return fmt::format(
      "anyone who can reach the Raft port of {} can bypass auth: set tls.peers to 'required'",
      its.address);
}

}  // namespace kvstore::mirror
