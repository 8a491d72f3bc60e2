// The two clusters of a mirror, and what their roles say about each other.
#pragma once

#include <memory>
#include <string>

#include "mirror/source.hpp"

namespace kvstore::mirror {

struct SideOptions {
  client::ClientOptions client;
  bool is_etcd = false;
  std::shared_ptr<EtcdContext> etcd = {};  // required for etcd

  // Returns the servers and the keyspace, for messages.
  std::string address() const;
};

// A connection to one cluster, and its status at the last refresh().  Not thread-safe.
class Side {
 public:
  // Connects, and reads the status.  Errors name the address.
  static client::Result<Side> open(SideOptions options, const client::CancelToken& cancel = {});
  Failure refresh();

  const SideOptions& options() const { return options_; }
  std::string address() const { return options_.address(); }
  const kv::MirrorStatus& status() const { return status_; }
  Source& source() { return *source_; }
  // Not for etcd.
  Cluster& cluster() { return *cluster_; }
  // Only for etcd.
  etcd::Client& etcd_client() { return *etcd_; }

  bool has_peer(const Side& other) const { return status_.peer.id == other.status_.cluster_id; }
  bool follows(const Side& other) const { return status_.follows() && has_peer(other); }
  // Returns true if this is a primary because of this promotion from a standby of `other`.
  bool has_left(const Side& other, kv::Promotion promotion) const {
    return status_.promotion == promotion && has_peer(other);
  }
  // Returns how another cluster records this one as its source.
  kv::MirrorPeer as_peer(kv::Strings prefixes, bool own_rules) const;

 private:
  explicit Side(SideOptions options) : options_(std::move(options)) {}
  Failure connect(const client::CancelToken& cancel);

  SideOptions options_;
  std::unique_ptr<Cluster> cluster_;
  std::unique_ptr<etcd::Client> etcd_;
  std::unique_ptr<Source> source_;
  kv::MirrorStatus status_;
};

// Reads both statuses until they show the roles of one moment.  Refuses one cluster on both sides.
Failure refresh_both(Side& first, Side& second);

// Fails if one side was promoted in place of the other, which has not rejoined.
Failure check_no_failover(const Side& first, const Side& second);

// Makes `standby` the primary if it has reached `position`.
Failure promote_at(Side& standby, const kv::FeedPosition& position);
// Makes `old_primary` refuse writes, and name `successor`.
Failure demote(Side& old_primary, const Side& successor);
// Makes a demoted cluster the standby of its successor, without a base.
Failure follow_successor(Side& demoted, const Side& successor);

}  // namespace kvstore::mirror
