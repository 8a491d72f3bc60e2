#include "runtime/auth/auth_startup.hpp"

#include <algorithm>
#include <cerrno>

#include <unistd.h>

#include "base/log.hpp"
#include "data_dir/durable_file.hpp"
#include "data_dir/layout.hpp"
#include "kv/auth/directory.hpp"
#include "node/auth/verbs.hpp"
#include "runtime/auth/auth_verbs.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr uint64_t kStartupRetryMs = 100;

}  // namespace

Status mark_catching_up(const std::string& data_dir) {
  return write_durable_file(data_dir, layout::kCatchingUp,
                            "This node is new. It removes this file once it is up to date.\n");
}

bool is_marked_catching_up(const std::string& data_dir) {
  return !layout::lacks(data_dir, layout::kCatchingUp);
}

void AuthStartup::after_round(const Node& node) {
  if (gate_->options().warns_of_open_peers && !has_warned_ && gate_->parts().group == 0 &&
      gate_->enforces()) {
    has_warned_ = true;
    KVS_LOG(kWarn, "auth",
            "anyone who can reach the Raft port can bypass auth: use TLS with a CA between the "
            "members");
  }
  if (marked_ && !gate_->catching_up()) remove_mark_when_safe(node);
  if (!gate_->catching_up() && !gate_->awaits_administrator()) return;
  const uint64_t now_ms = gate_->parts().clock->now_ms();
  if (gate_->catching_up()) gate_->first_catch_up().observe(node, now_ms);
  if (now_ms < next_attempt_ms_.load() || !node.raft().leader() || node.failed()) return;
  next_attempt_ms_.store(UINT64_MAX);
  gate_->barrier(now_ms + gate_->parts().request_timeout_ms, [this](Status status) {
    if (status.ok() && gate_->awaits_administrator()) return create_administrator();
    end_attempt(Status());
  });
}

// After a crash, the state may return to an index at which auth was off.
void AuthStartup::remove_mark_when_safe(const Node& node) {
  if (!safe_index_) safe_index_ = gate_->enforces() ? node.applied().index.value : 0;
  if (node.state_durable().index.value < *safe_index_) return;
  marked_ = false;
  // A file that reappears after a power failure does no harm, so the directory is not synced.
  gate_->post([path = data_dir_ + '/' + layout::kCatchingUp] {
    if (unlink(path.c_str()) != 0) KVS_LOG(kWarn, "auth", "{}", io_error("remove", path).message());
  });
}

// Returns true if the keyspace gets its mode from `default`.  Its own root would separate it.
bool AuthStartup::is_left_to_leader(const kv::auth::Rules& rules) const {
  const Home* home = gate_->home();
  if (home == nullptr) return false;
  const AuthOptions& options = gate_->options();
  if (options.is_born_unified || rules.is_unified()) return true;
  if (options.inherited_mode != kv::auth::Mode::kOff && rules.revision() == 0) return false;
  const uint32_t level = std::max(home->feature_level, gate_->parts().machine->feature_level());
  return level >= kv::kIdentityLevel && kv::auth::follows_cluster(rules, *home->rules);
}

// Several nodes may try at once.  One change succeeds, and the others have no effect.
void AuthStartup::create_administrator() {
  const kv::auth::RulesPtr rules = gate_->parts().machine->rules();
  if (!gate_->awaits_administrator(*rules) || is_left_to_leader(*rules))
    return end_attempt(Status());
  auth::VerbInputs inputs = verb_inputs(*gate_, *rules);
  inputs.password_hash = gate_->options().root_password_hash;
  const uint64_t deadline_ms = gate_->deadline_ms(kvs_call{});
  const AuthOptions& options = gate_->options();
  const kv::auth::Mode mode = options.required ? kv::auth::Mode::kOn : options.inherited_mode;
  propose_change(gate_, auth::first_administrator(*rules, inputs, mode), {}, deadline_ms,
                 /*may_forward=*/true, [this](Status status) {
                   if (status.ok() && gate_->options().required)
                     KVS_LOG(kInfo, "auth", "turned auth on, with the administrator 'root'");
                   const bool lost_race = status.code() == Code::kUnauthenticated ||
                                          status.reason() == Reason::kRulesChanged;
                   end_attempt(lost_race || status.code() == Code::kBusy ? Status() : status);
                 });
}

void AuthStartup::end_attempt(const Status& result) {
  if (!result.ok() && result.message() != last_problem_) {
    last_problem_ = result.message();
    KVS_LOG(kWarn, "auth", "{}: {}",
            gate_->options().required ? "auth.required is set, but auth cannot be turned on yet"
                                      : "a new keyspace cannot inherit its access rules yet",
            last_problem_);
  }
  next_attempt_ms_.store(gate_->parts().clock->now_ms() + kStartupRetryMs);
}

}  // namespace kvstore::node::runtime
