// A connection-level network for machines without network namespaces. A proxy in front of each node
// identifies the connecting process. It forwards, delays or blocks bytes according to that link.
//
// In this transport a connection carries messages from the dialling to the accepting node only, so
// a link cut in one direction is a truly one-way partition.
#pragma once

#include <atomic>
#include <deque>
#include <list>
#include <mutex>
#include <optional>
#include <thread>

#include "faults/network.hpp"

namespace kvstore::test {

class ProxyNetwork final : public Network {
 public:
  ProxyNetwork();
  ~ProxyNetwork() override;

  void attach(Node& node) override;
  void set_link(size_t from, size_t to, const Link& link) override;
  size_t size() const override { return proxies_.size(); }
  std::string cannot() const override { return "no loss and no duplication of packets"; }

  // The number of connections whose source node was identified.
  uint64_t recognised() const { return recognised_; }

 private:
  using Time = std::chrono::steady_clock::time_point;
  struct Proxy {
    Node* node;
    int listener;
    uint16_t port;    // the proxy's port
    uint16_t behind;  // the node's port
  };
  // Bytes in flight in one direction of a connection.
  struct Flow {
    int in, out;
    std::deque<std::pair<Time, std::string>> chunks;
    size_t bytes = 0;
    bool ended = false;  // end of input was reached
  };
  struct Connection {
    std::optional<size_t> from;
    size_t to;
    Flow flows[2];
    bool broken = false;
  };

  void run();
  void open(size_t proxy);
  std::optional<size_t> dialler(uint16_t port, uint16_t proxy_port) const;
  Link link_of(const Connection& connection);
  void read_into(Flow& flow, const Link& link, bool& broken);
  void write_from(Flow& flow, bool& broken);
  void serve(Connection& connection);

  std::mutex mutex_;  // guards proxies_ and links_
  std::vector<Proxy> proxies_;
  std::vector<std::vector<Link>> links_;
  std::list<Connection> connections_;  // proxy thread only
  std::atomic<uint64_t> recognised_ = 0;
  std::atomic<bool> stopping_ = false;
  std::thread thread_;
};

}  // namespace kvstore::test
