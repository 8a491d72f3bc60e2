#include "runtime/engine/engine.hpp"

#include <utility>

#include <fmt/format.h>

#include "data_dir/identity_file.hpp"
#include "plugin/slice.hpp"
#include "plugin/status.hpp"
#include "runtime/engine/engine_convert.hpp"

namespace kvstore::node::runtime {
namespace {

const void* engine_get_extension(void* ctx, const char* id) noexcept {
  auto* frontend = static_cast<Engine::Frontend*>(ctx);
  const bool is_known = id != nullptr && Bytes(id) == KVS_LIMITS_ID && frontend->is_attached();
  return is_known ? frontend->engine().public_limits() : nullptr;
}

void engine_calls_end(void* ctx) noexcept {
  static_cast<Engine::Frontend*>(ctx)->engine().parts().raft_thread->end_calls();
}

}  // namespace

static_assert(sizeof(kvs_engine) == offsetof(kvs_engine, history) + sizeof(void*),
              "a new engine function must pass its call or its handle's verdict to the Gate");

Engine::Frontend::Frontend(std::string name) : name_(std::move(name)) {
  table_.struct_size = sizeof table_;
  table_.ctx = this;
  table_.txn = engine_txn;
  table_.read_open = engine_read_open;
  table_.read_revision = engine_read_revision;
  table_.get = engine_get;
  table_.scan = engine_scan;
  table_.count = engine_count;
  table_.history = engine_history;
  table_.value_read = engine_value_read;
  table_.read_close = engine_read_close;
  table_.upload_open = engine_upload_open;
  table_.upload_write = engine_upload_write;
  table_.upload_close = engine_upload_close;
  table_.watch_open = engine_watch_open;
  table_.watch_credit = engine_watch_credit;
  table_.watch_progress = engine_watch_progress;
  table_.watch_close = engine_watch_close;
  table_.control = engine_control;
  table_.blob_open = engine_blob_open;
  table_.blob_read = engine_blob_read;
  table_.blob_close = engine_blob_close;
  table_.metrics = engine_metrics;
  table_.get_extension = engine_get_extension;
  table_.calls_end = engine_calls_end;
}

Engine::Engine(const Parts& parts, const ReplicaOptions& options)
    : parts_(parts),
      audited_keyspace_(options.group == 0 ? "" : options.keyspace),
      limits_(options.limits),
      upload_seed_(make_node_id().value),
      load_(options.load, options.keyspace),
      gate_({parts.raft_thread, parts.machine, parts.clock, parts.gate_resources, options.metrics,
             [this] { return cluster_id(); }, limits_.request_timeout_ms,
             is_marked_catching_up(options.data_dir), options.group, parts.owner, parts.pool},
            options.auth),
      auth_verbs_(&gate_, options.peers_tls_required && options.auth.verifies_peers),
      auth_startup_(&gate_, options.data_dir),
      mirror_verbs_(&gate_, parts.state, parts.on_failed_read,
                    !(options.peers_tls_required && options.auth.verifies_peers) &&
                        !options.auth.trusts_loopback,
                    options.group == 0 ? options.node.quota_bytes : 0) {
  ++parts_.budgets->keyspaces;
  parts_.state->set_release_view([this] { return release_oldest_view(&view_holders_); });
  parts_.watches->attach(&gate_, &load_);
}

// UNREACHABLE makes the client libraries try another member.
Status Engine::damage_error(const Status& why, const std::string& what) const {
  parts_.on_failed_read(why);
  const bool is_alone = is_alone_.load(std::memory_order_relaxed);
  return {is_alone ? Code::kCorrupt : Code::kUnreachable,
          "this node cannot read " + what + ", because its files are damaged" +
              (is_alone ? ": see its health" : ": use another member")};
}

void Engine::publish(std::shared_ptr<const NodeView> view) {
  std::lock_guard lock(view_mutex_);
  view_ = std::move(view);
  is_host_only_.store(view_->membership.is_host_only(view_->id));
}

// Store the commit index first: a thread that sees the lease must also see the index to read at.
void Engine::publish(const LocalReads& reads) {
  commit_index_.store(reads.commit.value);
  lease_until_ms_.store(reads.lease_until_ms);
  fresh_ms_.store(reads.fresh_ms);
  gate_.set_fresh_ms(reads.fresh_ms);
}

bool Engine::can_read_locally(const kvs_read_options& o) const {
  const kv::StateMachine& machine = *parts_.machine;
  if (o.consistency == KVS_READ_LINEARIZABLE || machine.revision() < o.min_revision) return false;
  if (o.consistency == KVS_READ_STALE && o.max_staleness_ms == 0) return true;
  // The node decides whether to wait for the first revision.
  if (o.consistency == KVS_READ_LEASE && machine.revision() == 0) return false;
  // Read the lease, then the clock, then the commit index. This proves that the lease held at a
  // moment after the call began, and that the index covers everything committed by then.
  const uint64_t until_ms = lease_until_ms_.load();
  const uint64_t fresh_ms = fresh_ms_.load();
  const uint64_t now_ms = parts_.clock->now_ms();
  if (now_ms < until_ms && machine.applied_index() >= commit_index_.load()) return true;
  return o.consistency == KVS_READ_STALE && fresh_ms != 0 &&
         now_ms - fresh_ms <= o.max_staleness_ms;
}

std::shared_ptr<const NodeView> Engine::view() const {
  std::lock_guard lock(view_mutex_);
  return view_;
}

std::string Engine::cluster_id() const {
  const std::shared_ptr<const NodeView> node = view();
  return node && node->identity.joined() ? cluster_id_text(node->cluster) : "";
}

// Upload ids count up from a random start, so that they do not collide across nodes or restarts.
uint64_t Engine::next_upload_id() {
  uint64_t id = upload_seed_.fetch_add(1, std::memory_order_relaxed);
  return id == 0 ? next_upload_id() : id;
}

kvs_result make_result(Code code, const std::string& message, raft::LogId at, const NodeView* view,
                       const std::string& frontend) {
  kvs_result r{};
  r.struct_size = sizeof r;
  r.status = plugin::to_abi(code);
  r.at = {at.term.value, at.index.value};
  r.message = plugin::to_slice(message);
  if (view == nullptr) return r;
  r.leader_name = plugin::to_slice(view->leader_name);
  for (const auto& [name, address] : view->leader_api_addresses) {
    if (name == frontend) r.leader_api_address = plugin::to_slice(address);
  }
  return r;
}

RefusalResult::RefusalResult(const Verdict& verdict)
    : json_(reason_json(verdict.status.reason())),
      result_(make_result(verdict.status.code(), verdict.status.message(), {}, nullptr, {})) {
  const Reason reason = verdict.status.reason();
  if (reason == Reason::kTooManyLogins || reason == Reason::kRateLimited)
    json_.insert(json_.size() - 1, fmt::format(R"(,"retry_after_ms":{})", verdict.retry_after_ms));
  if (verdict.awaits_catch_up)
    json_ = R"({"catching_up":true)" + (json_.empty() ? "}" : ',' + json_.substr(1));
  result_.json = plugin::to_slice(json_);
}

}  // namespace kvstore::node::runtime
