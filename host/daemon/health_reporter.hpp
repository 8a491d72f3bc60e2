// Tells systemd and the log about the node's health.
#pragma once

#include <algorithm>
#include <chrono>
#include <memory>
#include <utility>

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/log.hpp"
#include "host/daemon/notify.hpp"
#include "runtime/server.hpp"

namespace kvstore::host {

// Each report resets systemd's watchdog.  It needs a response from the raft thread, so the watchdog
// expires if that thread hangs.  A missing leader does not make it expire, because a restart would
// not help.
class HealthReporter {
 public:
  // If `announces`, logs the line for which etcd's tools wait, once the node is ready.
  HealthReporter(const Notifier& notifier, boost::asio::io_context* loop, bool announces)
      : notifier_(notifier), loop_(loop), timer_(*loop), announces_(announces) {
    if (const auto watchdog = notifier.watchdog()) interval_ = std::min(interval_, *watchdog / 4);
  }

  // Reports periodically while the loop runs.  The server must stop before this object is
  // destroyed.
  void start(node::runtime::Server* server) {
    constexpr std::chrono::microseconds kStartInterval = std::chrono::milliseconds(50);
    if (!announces_ && !notifier_.enabled()) return;
    timer_.expires_after(announces_ ? std::min(interval_, kStartInterval) : interval_);
    timer_.async_wait([this, server](const boost::system::error_code& error) {
      if (!error) check(server);
    });
  }

 private:
  void check(node::runtime::Server* server) {
    auto control = std::make_unique<node::Control>();
    control->verb = "health";
    control->done =
        node::Completion<node::ControlOutcome>([this, server](node::ControlOutcome&& outcome) {
          boost::asio::post(*loop_, [this, server, health = std::move(outcome)] {
            report(health);
            start(server);
          });
        });
    server->control(std::move(control));
  }

  void report(const node::ControlOutcome& health) {
    // The result is empty if the raft thread has stopped.
    if (!health.json.empty()) notifier_.send("WATCHDOG=1\n" + status_line(health.json));
    if (health.code == Code::kOk && std::exchange(announces_, false))
      KVS_LOG(kInfo, "server", "ready to serve client requests");
  }

  const Notifier& notifier_;
  boost::asio::io_context* const loop_;
  boost::asio::steady_timer timer_;
  std::chrono::microseconds interval_ = std::chrono::seconds(1);
  bool announces_;
};

}  // namespace kvstore::host
