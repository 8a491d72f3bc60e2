// Lists and renews the leases of etcd.
#pragma once

#include <condition_variable>
#include <mutex>
#include <thread>
#include <vector>

#include <etcd/lease.pb.h>

#include "mirror/etcd_renewals.hpp"

namespace kvstore::mirror {

client::Result<std::vector<uint64_t>> list_etcd_leases(etcd::Client& client);
// The granted TTL is 0 if etcd's leader does not have the lease.
client::Result<etcdserverpb::LeaseTimeToLiveResponse> read_etcd_lease(etcd::Client& client,
                                                                      uint64_t id, bool with_keys);

// A lease that ends before its turn has the TTL 0.
client::Result<LeaseTtls> renew_etcd_leases(etcd::Client& client, const std::vector<uint64_t>& ids);

// Keeps all leases alive from start() on, in place of their holders, and notices those that still
// renew them.
class EtcdLeaseKeeper {
 public:
  // `cancel` must be the token of `client`.  Without `renews`, it only observes.
  EtcdLeaseKeeper(etcd::Client client, client::CancelToken cancel, bool renews);
  ~EtcdLeaseKeeper() { cancel_.cancel(); }

  // Both return all current leases.  finish() ends the renewals.
  client::Result<LeaseTtls> start();
  client::Result<LeaseTtls> finish();
  // Covers every lease and key that etcd had before the call.
  client::Result<LeaseFindings> findings();

 private:
  client::Result<LeaseTtls> take_round();
  void run(const std::stop_token& stop);

  const client::CancelToken cancel_;
  const bool renews_;
  std::mutex mutex_;
  etcd::Client client_;
  EtcdRenewals renewals_;
  std::condition_variable_any stopped_;
  std::jthread thread_;
};

}  // namespace kvstore::mirror
