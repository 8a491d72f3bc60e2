// Runs a load test, using one thread and one epoll instance for all connections.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "config.hpp"
#include "connection.hpp"
#include "pacer.hpp"
#include "results.hpp"

namespace kvstore::bench {

// Called about every 50 ms with the completed fraction of the test (0..1) and the number of
// responses so far.  Return false to stop the test.
using OnTick = std::function<bool(double share, uint64_t succeeded)>;

class Runner {
 public:
  Runner(const Config& config, OnTick on_tick);
  ~Runner();

  // Blocks until the test ends.  Returns an error message if the test could not run, for example
  // because a host name cannot be resolved or no server was ever reached.
  std::optional<std::string> run(Results* results);

 private:
  struct Link;

  std::optional<std::string> prepare();
  void loop();
  void count_unfinished(uint64_t now_ns);
  bool is_over(uint64_t now_ns) const;
  void wait(uint64_t now_ns);
  void dispatch();
  void handle_events(size_t index);
  void begin(Link& link, size_t index, const Pacer::Start& start);
  void handle_outcome(Link& link, size_t index, Connection::Outcome outcome);
  void record(const Link& link, uint64_t now_ns);
  void fail(const Link& link, const char* kind);
  void connect(Link& link, size_t index, uint64_t now_ns);
  void tick(uint64_t now_ns);
  double share_done(uint64_t now_ns) const;

  const Config config_;
  const OnTick on_tick_;
  Workload workload_;
  std::optional<Pacer> pacer_;
  std::vector<Server> servers_;
  std::vector<Link> links_;
  std::deque<uint32_t> idle_;  // indexes into links_, longest idle first
  std::vector<char> buffer_;
  Request request_;
  Results* results_ = nullptr;
  sdk::Fd epoll_fd_, timer_fd_;
  uint64_t armed_ns_ = 0, next_tick_ns_ = 0, started_ns_ = 0;
  uint64_t last_connected_ns_ = 0;  // when some connection was last open; 0: never
  uint64_t last_response_ns_ = 0;
  size_t busy_ = 0;
  bool stopped_ = false;
};

}  // namespace kvstore::bench
