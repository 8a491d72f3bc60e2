// Takes base snapshots, and prunes the destination.
#pragma once

#include <future>
#include <set>
#include <thread>

#include "backup/agent/session.hpp"

namespace kvstore::backup {

// Takes a base on its own thread:
// - at the start, because the key, the users or the stored files may have changed meanwhile;
// - at once after a gap, and when the cluster begins to keep events;
// - at each interval;
// - after a change of users, roles or namespaces, because change files may lack these.  Such a
//   base is delayed by base_interval_min, but not beyond finish().
class BaseTaker {
 public:
  explicit BaseTaker(Session& session) : session_(session), thread_([this] { run(); }) {}
  // Stops the session.
  ~BaseTaker();

  // Takes a last base, unless this object has stored one that has the current settings and that
  // the changes continue.  Returns false if that is not done at `deadline`.  Call it at most once.
  bool finish(client::Client& client, Clock::time_point deadline);
  // Returns true if a change of users, roles or namespaces was seen that no base has.
  bool has_unsaved_settings() const { return has_unsaved_settings_; }

 private:
  void run();
  // These log their errors, and return false after one.
  bool step(client::Client& client);
  bool take_base(client::Client& client, const char* reason);
  // Returns null if no base is due.
  const char* reason_for_base(const std::string& settings) const;
  // Prunes, and requires a base if files of the newest chain are missing.
  void check_catalog();
  // Requires a base for the damaged files, and removes them once there is one.
  void drop_damaged(Catalog* catalog);
  void record_markers(const Catalog& catalog);
  // Keeps what any backup in the folder keeps.
  Status prune(const Catalog& catalog);

  Session& session_;
  std::optional<Clock::time_point> last_base_;
  std::mutex mutex_;           // for changing base_settings_, and for reading it in finish()
  std::string base_settings_;  // as read before the last base; empty: there is none
  Clock::time_point next_check_;
  bool has_recorded_owner_ = false;
  std::set<std::string> reported_owners_, reported_damage_;
  int pause_ticks_ = 1;  // after a failure
  std::atomic<bool> has_unsaved_settings_{false}, must_finish_{false};
  bool is_last_step_ = false;  // the current step began after finish()
  std::promise<void> finished_;
  std::thread thread_;
};

}  // namespace kvstore::backup
