// Takes base snapshots, and prunes the destination.
#pragma once

#include <thread>

#include "backup/agent/session.hpp"

namespace kvstore::backup {

// Takes a base on its own thread:
// - at the start, because the key, the users or the stored files may have changed meanwhile;
// - at once after a gap;
// - at each interval;
// - after a change of users, roles or namespaces, because a watch does not report these.
class BaseTaker {
 public:
  explicit BaseTaker(Session& session) : session_(session), thread_([this] { run(); }) {}
  // Stops the session.
  ~BaseTaker();

 private:
  void run();
  // These log their errors, and return false after one.
  bool step(client::Client& client);
  bool take_base(client::Client& client, const char* reason);
  // Returns null if no base is due.
  const char* reason_for_base(const std::string& settings) const;
  // Prunes, and requires a base if files of the newest chain are missing.
  void check_catalog();

  Session& session_;
  std::optional<Clock::time_point> last_base_;
  std::string base_settings_;  // as read before the last base
  Clock::time_point next_check_;
  int pause_ticks_ = 1;  // after a failure
  std::thread thread_;
};

}  // namespace kvstore::backup
