// The two clusters of a mirror, and what their roles say about each other.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "kv/mirror/pairing.hpp"
#include "mirror/source.hpp"

namespace kvstore::mirror {

// Returns once `keyspace` has the cluster users of this revision of its source's access rules.
using UsersCopier = std::function<Failure(uint64_t revision, Cluster& keyspace)>;

struct SideOptions {
  client::ClientOptions client;
  bool is_etcd = false;
  std::shared_ptr<EtcdContext> etcd = {};  // required for etcd
  bool allows_plaintext = false;           // its values may go to a place without encryption
  // It precedes all changes that are copied to this side, so that no revoked user sees later ones.
  UsersCopier copy_users = [](uint64_t, Cluster&) { return Failure(); };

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
  // Without the cluster id that open() has found, and with a login that it has not needed.
  const SideOptions& given_options() const { return given_options_; }
  std::string address() const { return options_.address(); }
  const kv::MirrorSide& status() const { return status_; }
  Source& source() { return *source_; }
  // Not for etcd.
  Cluster& cluster() { return *cluster_; }
  // Only for etcd.
  etcd::Client& etcd_client() { return *etcd_; }

  bool has_peer(const Side& other) const { return status_.has_peer(other.status_); }
  bool follows(const Side& other) const { return status_.is_standby_of(other.status_); }
  // Returns true if this is a primary because of this promotion from a standby of `other`.
  bool has_left(const Side& other, kv::Promotion promotion) const {
    return status_.promotion == promotion && has_peer(other);
  }
  // Sends a step, and reads the status again.
  template <typename Step>
  Failure take(const Step& step) {
    const Failure failed = cluster_->take(step);
    return failed ? failed : refresh();
  }

 private:
  explicit Side(SideOptions options) : options_(options), given_options_(std::move(options)) {}
  Failure connect(const client::CancelToken& cancel);

  SideOptions options_, given_options_;
  std::unique_ptr<Cluster> cluster_;
  std::unique_ptr<etcd::Client> etcd_;
  std::unique_ptr<Source> source_;
  kv::MirrorSide status_;
};

// Reads both statuses until they show the roles of one moment, `first` last.  Refuses one cluster
// on both sides.
Failure refresh_both(Side& first, Side& second);

// Returns the advice for two rival primaries with these addresses.
std::string both_promoted(const std::string& first, const std::string& second);
// Fails if one side was promoted in place of the other, which has not rejoined.
Failure check_no_failover(const Side& first, const Side& second);

// Returns true if the values of this cluster must not go to a place without encryption.
client::Result<bool> needs_encryption(Side& side);
// Fails if they would, at one of the standby's servers.
Failure check_encryption(Side& source, Side& standby);

// The error for a standby that keeps its own access rules and has auth off, unlike its source.
Error open_standby_refusal();

// Returns true for a keyspace other than `default` that admits the cluster users.
bool has_cluster_root(Side& side);
// Fails unless the caller may send steps.
Failure check_permission(Side& side);
// Fails with "no_space" if the standby would refuse puts that its source accepts.
Failure check_can_write(const Side& source, Side& standby);
// Returns a warning if the copied users protect a standby only from its clients, or "".
std::string warning_of_raft_port(const Side& standby);

}  // namespace kvstore::mirror
