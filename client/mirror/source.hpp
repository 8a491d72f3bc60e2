// The source of a mirror: a kvstore cluster or etcd.
#pragma once

#include <memory>

#include "etcd/client.hpp"
#include "mirror/cluster.hpp"

namespace kvstore::mirror {

// Not thread-safe.  An error with the code "compacted" means that only a new base helps.
class Source {
 public:
  virtual ~Source() = default;

  // etcd has only an id, the revision of its head and `auth_on`.
  virtual client::Result<kv::MirrorStatus> status() = 0;
  // Fails if the next read_base() would refuse the data.
  virtual Failure prepare_base() { return std::nullopt; }
  // Delivers the pairs of a current state, ordered by table and key.
  virtual Failure read_base(const kv::PairSink& sink) = 0;
  // Returns the next page of the feed, which may be empty.  Uploads its large values to `standby`.
  virtual client::Result<kv::FeedPage> read_feed(const kv::FeedQuery& query, Cluster& standby) = 0;
  virtual client::Result<kv::DataPage> read_digests(const kv::DigestQuery& query) = 0;
};

// Borrows `cluster`.
std::unique_ptr<Source> kvstore_source(Cluster* cluster);

// Borrows `calls`.  `patience` is how long a stream may be silent.
client::Result<std::unique_ptr<Source>> etcd_source(etcd::Client* calls,
                                                    std::chrono::milliseconds patience,
                                                    const client::CancelToken& cancel);
// Returns etcd's current users and roles, which its feed lacks.  The event may have no keys.
client::Result<kv::SystemEvent> read_etcd_rules(etcd::Client& client,
                                                std::chrono::milliseconds patience);

}  // namespace kvstore::mirror
