// A test-controlled network between the nodes of a cluster.
//
// Every ordered pair of nodes has a link with its own settings; clients are never affected. Nodes
// have to be attached before their first start.  Not thread-safe.
#pragma once

#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "support/cluster.hpp"

namespace kvstore::test {

// Faults on the traffic from one node to another.
struct Link {
  bool cut = false;
  std::chrono::microseconds delay{0};
  std::chrono::microseconds jitter{0};  // maximum extra delay; reorders packets
  unsigned loss_percent = 0;
  unsigned duplicate_percent = 0;
};

class Network {
 public:
  virtual ~Network() = default;

  // Connects a node to this network.
  virtual void attach(Node& node) = 0;
  // Takes effect immediately. Nodes are numbered in the order of attach().
  virtual void set_link(size_t from, size_t to, const Link& link) = 0;
  virtual size_t size() const = 0;
  // Names the link faults that this implementation ignores ("" if none).
  virtual std::string cannot() const = 0;

  void set_both(size_t a, size_t b, const Link& link);
  void cut(size_t from, size_t to) { set_link(from, to, Link{.cut = true}); }
  // Cuts all links to and from the node.
  void isolate(size_t node);
  // Cuts all links between `side` and the other nodes.
  void partition(const std::vector<size_t>& side);
  // Arranges the nodes in a ring and connects each to its nearest neighbours only, so that every
  // node sees a different majority.
  void majorities_ring();
  void heal();
};

// Returns a packet network if network namespaces are available, otherwise a proxy network.
std::unique_ptr<Network> make_network(const std::filesystem::path& dir);

}  // namespace kvstore::test
