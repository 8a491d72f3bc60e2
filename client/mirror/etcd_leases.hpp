// Lists and renews the leases of etcd.
#pragma once

#include <condition_variable>
#include <map>
#include <mutex>
#include <thread>
#include <vector>

#include "etcd/client.hpp"
#include "mirror/cluster.hpp"

namespace kvstore::mirror {

client::Result<std::vector<uint64_t>> list_etcd_leases(etcd::Client& client);

// TTLs in ms, by lease id.
using LeaseTtls = std::map<uint64_t, uint64_t>;

// Renews all leases.  One that ends before its turn has the TTL 0.
client::Result<LeaseTtls> renew_etcd_leases(etcd::Client& client);

// Renews all leases for as long as it exists, in place of their holders.
class EtcdLeaseKeeper {
 public:
  // `cancel` must be the token of `client`.
  EtcdLeaseKeeper(etcd::Client client, client::CancelToken cancel);
  ~EtcdLeaseKeeper() { cancel_.cancel(); }

 private:
  void run(const std::stop_token& stop);

  etcd::Client client_;
  const client::CancelToken cancel_;
  std::mutex mutex_;
  std::condition_variable_any stopped_;
  std::jthread thread_;
};

}  // namespace kvstore::mirror
