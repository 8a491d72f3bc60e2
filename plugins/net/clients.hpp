// Counts the open connections of one server.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <string>

#include "net/metrics.hpp"

namespace kvstore::net {

// [any-thread]
class Clients {
 public:
  explicit Clients(Load* gauge) : gauge_(gauge) {}

  // Connection counts, including the new connection.
  struct Counts {
    uint64_t all = 0;  // excludes connections with a watch
    uint64_t of_address = 0;
  };
  Counts enter(const std::string& address);
  void leave(const std::string& address, bool streaming);
  // Excludes a connection from the total while it carries a watch. max_watches limits those.
  void set_streaming(bool streaming);

 private:
  mutable std::mutex mutex_;
  uint64_t open_ = 0;
  std::map<std::string, uint64_t> by_address_;
  Load* const gauge_;  // exports open_
};

}  // namespace kvstore::net
