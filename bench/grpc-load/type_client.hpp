// The part of a simulated Kubernetes API server that serves one type of objects.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "connection.hpp"

namespace kvstore::bench {

// Has a connection to one member, and moves to the next member if that fails.  It can keep a cache
// current, of which only a Summary exists.
class TypeClient {
 public:
  // All objects of the type.
  struct Summary {
    uint64_t revision = 0;  // 0: the list failed
    uint64_t checksum = 0;  // the sum of their mod_revision
  };
  using OnListed = std::function<void(Summary)>;
  // Receives a failure, and the time at which the failed call began.  For a wrong result, which no
  // failover excuses, that is Clock::time_point::max().
  using OnError = std::function<void(const std::string& text, Clock::time_point began)>;

  TypeClient(EventLoop* loop, std::vector<uint16_t> ports, std::string prefix, OnError on_error);
  TypeClient(const TypeClient&) = delete;

  // Reports a failure before `on_response` runs.
  void call(Request request, const Connection::Handler& on_response);
  // Reads all objects at one revision, in pages.  Revision 0 is the newest.
  void list(uint64_t revision, const OnListed& on_done);
  // Keeps the cache current from that state on.
  void watch(Summary cache);
  // Compares the cache with a list at its revision.
  void check_cache();
  // Discards the cache, lists all objects, and watches again.
  void restart();
  // A consistent list from the cache: gets the store's revision, and waits until the cache has it.
  void await_fresh_cache();

  uint64_t revision() const { return cache_.revision; }
  // Returns Clock::time_point::max() without a watch.
  Clock::time_point watching_since() const { return watching_since_; }
  uint64_t calls_in_flight() const { return calls_in_flight_; }

 private:
  Connection& connection();
  void list_from(const std::string& first, Summary earlier, const OnListed& on_done);
  void handle_watch_response(const Response& response);
  void stop_watch();
  void await_revision(uint64_t revision, Clock::time_point began);

  EventLoop& loop_;
  std::vector<uint16_t> ports_;  // the current one comes first
  const std::string prefix_;
  const OnError on_error_;
  Connection* connection_;
  uint64_t calls_in_flight_ = 0;
  int32_t watch_ = 0;  // its stream; 0: none
  Summary cache_;
  Clock::time_point watching_since_ = Clock::time_point::max();
  Clock::time_point progress_due_;
};

}  // namespace kvstore::bench
