// Notifications for systemd, as described in sd_notify(3).
//
// Each message is one datagram.  libsystemd is not used: it would load five more libraries into the
// server for this one call.
#pragma once

#include <chrono>
#include <future>
#include <optional>
#include <string>
#include <string_view>
#include <thread>

namespace kvstore::host {

// Sends messages to the socket in $NOTIFY_SOCKET.  Does nothing if that variable is not set.
//
// Concurrency: [any-thread]
class Notifier {
 public:
  Notifier();
  ~Notifier();
  Notifier(const Notifier&) = delete;
  Notifier& operator=(const Notifier&) = delete;

  bool enabled() const { return fd_ >= 0; }
  // Returns the time after which systemd kills a process that has not sent WATCHDOG=1, if any.
  std::optional<std::chrono::microseconds> watchdog() const { return watchdog_; }

  // Sends lines such as "READY=1".  Waits up to a second for room in the socket.  Logs a failure.
  // Omits a first line "WATCHDOG=1" if there is no watchdog().
  void send(std::string_view message) const;

 private:
  std::string address_;
  int fd_ = -1;
  std::optional<std::chrono::microseconds> watchdog_;
};

// Extends systemd's start timeout and watchdog for as long as this object exists and the thread
// that created it uses CPU time.  A long recovery therefore completes, but a start that hangs still
// times out.
class StartExtender {
 public:
  explicit StartExtender(const Notifier& notifier);
  ~StartExtender() { finished_.set_value(); }

 private:
  std::promise<void> finished_;
  std::jthread thread_;
};

// Returns a "STATUS=" line for a result of the verb `health`.
std::string status_line(const std::string& health_json);

}  // namespace kvstore::host
