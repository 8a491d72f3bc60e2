// Makes a feed from a watch on all of etcd's keys, and from its list of leases.
#pragma once

#include <chrono>
#include <set>
#include <string>
#include <unordered_set>

#include <etcd/watch.pb.h>

#include "common/cluster.hpp"
#include "etcd/client.hpp"

namespace kvstore::mirror {

// Returns the header of a linearizable read at `revision`, or of the current state.
client::Result<etcdserverpb::ResponseHeader> read_etcd_header(etcd::Client& client,
                                                              uint64_t revision = 0);
// Returns the cluster id under which a standby knows this etcd.
std::string etcd_id(const etcdserverpb::ResponseHeader& header);
// The change borrows from `pair`.
kv::KeyChange change_of(const mvccpb::KeyValue& pair);

// Lifecycle: open(), then read() until the first error.  It borrows all its arguments.
class EtcdFeed {
 public:
  // `patience` is how long the watch may be silent while it is behind.
  EtcdFeed(etcd::Client* calls, etcd::Client* watch, Cluster* standby,
           std::chrono::milliseconds patience)
      : calls_(*calls), watch_(*watch), standby_(*standby), patience_(patience) {}

  // The standby must be at `query.from`.
  Failure open(const kv::FeedQuery& query);
  const kv::FeedPosition& position() const { return page_.next; }
  client::Result<kv::FeedPage> read();
  // For a caller that has added records to the last page.  The revision must stay the same.
  void move_to(const kv::FeedPosition& position) { page_.next = position; }

 private:
  Failure open_watch();
  Failure find_compacted_revision(uint64_t head);
  Failure compare_leases();
  client::Result<uint64_t> lease_ttl_ms(uint64_t id);
  void set_lease(uint64_t id, uint64_t ttl_ms);
  Failure receive();
  Failure take(const mvccpb::Event& event);
  void end_revision();

  etcd::Client& calls_;
  etcd::Client& watch_;
  Cluster& standby_;
  const std::chrono::milliseconds patience_;
  kv::Strings prefixes_;
  kv::FeedPage page_;
  uint64_t read_bytes_ = 0;       // for this page
  uint64_t fragmented_from_ = 0;  // the first revision of a watch with fragments; 0: it has none

  // etcd passes new changes to the watch directly, and does not read them from its history.
  bool is_live_ = false;
  bool has_caught_up_ = false;  // this page has changes from before that

  // The revision after page_.next, which may arrive in fragments.
  std::string changes_;
  std::unordered_set<size_t> key_hashes_;

  std::set<uint64_t> leases_;  // of the standby, once it has applied page_
  std::set<uint64_t> ended_;  // those that etcd no longer has; their keys may still be in the watch
  std::chrono::steady_clock::time_point next_comparison_;
};

}  // namespace kvstore::mirror
