// Decides which cluster this node belongs to: an empty node creates one or joins one.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "controller/members/cluster_options.hpp"
#include "node/context.hpp"
#include "node/members/dialer.hpp"
#include "node/members/peer_directory.hpp"
#include "node/members/view_publisher.hpp"

namespace kvstore::node {

class Formation {
 public:
  Formation(Context& ctx, const ClusterOptions& options, const PeerDirectory& peers, Dialer& dialer,
            ViewPublisher& view, const wire::ClusterId& new_cluster,
            std::function<void(const Status&)> on_fatal);

  // Creates a cluster if this node is empty and allowed to. Otherwise records why it is waiting.
  void tick(uint64_t now_ms);
  // A node without a cluster joins the first that sends it any data.  Returns true if it has.
  bool join(const wire::ClusterId& cluster);

  // Why this node has no cluster yet, with the remedy; empty if it has one.
  MissingLeader missing_cluster() const {
    return {bootstraps() ? "bootstrap" : "membership", no_cluster_};
  }
  // Returns false if this node can only join an existing cluster.
  bool bootstraps() const { return bootstrap_.takes_part(); }

 private:
  std::string why_not_alone(uint64_t now_ms);
  Status check_is_own_cluster(const wire::ClusterId& cluster) const;
  bool adopt(const wire::ClusterId& cluster);
  void create_cluster(const std::vector<MemberInfo>& voters);
  void restore_cluster(const std::vector<MemberInfo>& voters);

  Context& ctx_;
  const ClusterOptions& options_;
  const PeerDirectory& peers_;
  Dialer& dialer_;
  ViewPublisher& view_;

  const wire::ClusterId new_cluster_;  // the id to use if this node creates a cluster
  const std::function<void(const Status&)> on_fatal_;  // called if the id cannot be saved
  Bootstrap bootstrap_;
  uint64_t cluster_heard_ms_ = 0;  // when an empty node last had a leader or joined a cluster
  std::optional<uint64_t> listening_since_ms_;
  std::string no_cluster_;
  bool restores_ = false;  // ClusterOptions::restore_cluster was called
};

}  // namespace kvstore::node
