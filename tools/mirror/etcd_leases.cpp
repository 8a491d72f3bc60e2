#include "mirror/etcd_leases.hpp"

#include "mirror/etcd_feed.hpp"

namespace kvstore::mirror {
namespace {

// etcd's shortest TTL is two seconds by default, and a lease is renewed in its last second.
constexpr std::chrono::milliseconds kRenewalPause{200};
constexpr std::chrono::seconds kRenewalTimeout{5};
constexpr size_t kRenewalsInFlight = 1000;

}  // namespace

client::Result<std::vector<uint64_t>> list_etcd_leases(etcd::Client& client) {
  // The list is that of one member, which a linearizable read brings up to date.
  if (Failure failed = failure_of(read_etcd_header(client))) return *failed;
  const auto listed = client.call<etcdserverpb::LeaseLeasesResponse>(
      "/etcdserverpb.Lease/LeaseLeases", etcdserverpb::LeaseLeasesRequest());
  if (!listed) return listed.error();
  std::vector<uint64_t> ids;
  for (const auto& lease : listed->leases()) ids.push_back(static_cast<uint64_t>(lease.id()));
  return ids;
}

client::Result<etcdserverpb::LeaseTimeToLiveResponse> read_etcd_lease(etcd::Client& client,
                                                                      uint64_t id, bool with_keys) {
  etcdserverpb::LeaseTimeToLiveRequest request;
  request.set_id(static_cast<int64_t>(id));
  request.set_keys(with_keys);
  return client.call<etcdserverpb::LeaseTimeToLiveResponse>("/etcdserverpb.Lease/LeaseTimeToLive",
                                                            request);
}

client::Result<LeaseTtls> renew_etcd_leases(etcd::Client& client,
                                            const std::vector<uint64_t>& ids) {
  if (ids.empty()) return LeaseTtls();
  if (Failure failed = client.open_stream("/etcdserverpb.Lease/LeaseKeepAlive")) return *failed;
  LeaseTtls ttls;
  for (size_t sent = 0, done = 0; done < ids.size(); done++) {
    for (; sent < std::min(ids.size(), done + kRenewalsInFlight); sent++) {
      etcdserverpb::LeaseKeepAliveRequest request;
      request.set_id(static_cast<int64_t>(ids[sent]));
      if (Failure failed = client.send(request)) return *failed;
    }
    etcdserverpb::LeaseKeepAliveResponse lease;
    const auto received = client.receive(&lease, kRenewalTimeout);
    if (!received) return received.error();
    if (*received != etcd::Client::Received::kMessage)
      return Error{client::ErrorKind::kUnreachable, "timeout", "etcd does not renew its leases"};
    ttls[static_cast<uint64_t>(lease.id())] =
        static_cast<uint64_t>(std::max<int64_t>(lease.ttl(), 0)) * 1000;
  }
  return ttls;
}

EtcdLeaseKeeper::EtcdLeaseKeeper(etcd::Client client, client::CancelToken cancel, bool renews)
    : cancel_(std::move(cancel)), renews_(renews), client_(std::move(client)) {}

client::Result<LeaseTtls> EtcdLeaseKeeper::start() {
  client::Result<LeaseTtls> ttls = take_round();
  thread_ = std::jthread([this](const std::stop_token& stop) { run(stop); });
  return ttls;
}

client::Result<LeaseTtls> EtcdLeaseKeeper::finish() {
  thread_ = {};
  const auto ids = list_etcd_leases(client_);
  if (!ids) return ids.error();
  LeaseTtls ttls;
  for (const uint64_t id : *ids) {
    const auto lease = read_etcd_lease(client_, id, /*with_keys=*/false);
    if (!lease) return lease.error();
    ttls[id] = static_cast<uint64_t>(lease->grantedttl()) * 1000;
  }
  return ttls;
}

client::Result<LeaseFindings> EtcdLeaseKeeper::findings() {
  const std::lock_guard lock(mutex_);
  if (Failure failed = renewals_.observe(client_, {})) return *failed;
  return renewals_.findings();
}

client::Result<LeaseTtls> EtcdLeaseKeeper::take_round() {
  Failure failed = renewals_.observe(client_, {});
  if (!failed && renews_) failed = renewals_.renew(client_);
  if (failed) return *failed;
  return renewals_.ttls();
}

void EtcdLeaseKeeper::run(const std::stop_token& stop) {
  std::unique_lock lock(mutex_);
  while (!stopped_.wait_for(lock, stop, kRenewalPause, [&] { return stop.stop_requested(); }))
    std::ignore = take_round();  // the next round tries again
}

}  // namespace kvstore::mirror
