// The work of a node that does not have the cluster's access rules yet.
//
// * A node that started empty has the file CATCHING_UP until it has been up to date once.
//   See FirstCatchUp.
// * With auth.required, a node creates the first administrator if the rules are not on.
// * Below kv::kIdentityLevel, it does so in a new keyspace of a secured cluster, with the inherited
//   mode and password.
//
// Concurrency: [raft-thread]; the steps that take time run in the auth queue.
#pragma once

#include <atomic>
#include <optional>
#include <string>

#include "runtime/auth/gate.hpp"

namespace kvstore::node::runtime {

// Call it before node.json is first written.
Status mark_catching_up(const std::string& data_dir);
bool is_marked_catching_up(const std::string& data_dir);

class AuthStartup {
 public:
  AuthStartup(Gate* gate, std::string data_dir)
      : gate_(gate), data_dir_(std::move(data_dir)), marked_(gate->catching_up()) {}

  void after_round(const Node& node);

 private:
  void remove_mark_when_safe(const Node& node);
  bool is_left_to_leader(const kv::auth::Rules& rules) const;
  void create_administrator();
  void end_attempt(const Status& result);

  Gate* const gate_;
  const std::string data_dir_;
  bool marked_;
  bool has_warned_ = false;
  std::optional<uint64_t> safe_index_;        // the mark stays until this index is durable
  std::atomic<uint64_t> next_attempt_ms_{0};  // UINT64_MAX during an attempt
  std::string last_problem_;                  // used only during an attempt
};

}  // namespace kvstore::node::runtime
