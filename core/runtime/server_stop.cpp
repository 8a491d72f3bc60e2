#include "base/log.hpp"
#include "runtime/server_impl.hpp"

namespace kvstore::node::runtime {
namespace {

template <typename Instance>
void log_statistics(const char* role, const Instance& instance) {
  if (!instance.is_open() || !log_enabled(LogLevel::kDebug, "server")) return;
  Result<std::string> stats = instance.stats();
  KVS_LOG(kDebug, "server", "{} statistics: {}", role, stats ? *stats : stats.status().to_string());
}

}  // namespace

void Server::Impl::drain() {
  auto may_stop = std::make_shared<std::atomic<bool>>(false);
  raft_thread.post([this] { node->begin_shutdown(); });
  wait_until(options.drain_ms, [&] {
    raft_thread.post([this, may_stop] { *may_stop = node->may_stop(); });
    return may_stop->load();
  });
  raft_thread.post([this] { node->fail(Status(Code::kClosed, "the node is shutting down")); });
  engine->stop_blobs();
  engine->gate().cancel();
  stop_step = "the cancellation of watches";
  watches->cancel_all();
  stop_step = "the requests in progress";
  wait_until(1'000,
             [this] { return engine->proposals().items() == 0 && engine->reads().items() == 0; });
}

// Transfers leadership and drains requests. Then stops the front ends, the transport and the
// threads, and finally releases the resources that they used.
void Server::Impl::stop() {
  stop_step = "the leadership transfer";
  if (threads_running) drain();
  stop_step = "the plugin statistics";
  log_statistics("log", log_store);
  log_statistics("state", state_store);
  log_statistics("transport", transport);
  stop_step = "the API plugins";
  for (plugin::Api& api : apis) api.stop();
  stop_step = "the access checks";
  if (engine) engine->gate().stop();
  stop_step = "the watches";
  if (watches) watches->stop();
  stop_step = "the disk monitor";
  disk_monitor.stop();
  stop_step = "the transport plugin";
  if (snapshots) snapshots->begin_stop();
  if (transport.is_open()) transport.stop();
  stop_step = "the snapshot streams";
  if (snapshots) snapshots->stop();
  stop_step = "the raft thread";
  raft_thread.stop();
  stop_step = "the apply thread";
  if (apply_thread) apply_thread->stop();
  stop_step = "the state hasher";
  hasher.stop();
  stop_step = "the writer of acknowledged.json";
  holdings_writer.stop();
  stop_step = "the log thread";
  if (log_thread) log_thread->stop();
  threads_running = false;
  release();
}

void Server::Impl::release() {
  stop_step = "the cancellation of remaining requests";
  node.reset();  // fails requests left by a stuck thread, so the front ends must still exist
  stop_step = "the closing of the API plugins";
  apis.clear();
  snapshots.reset();
  apply_thread.reset();
  log_thread.reset();
  frontends.clear();
  engine.reset();
  watches.reset();
  machine.reset();
  stop_step = "the closing of the transport plugin";
  if (transport.is_open()) transport.close();
  stop_step = "the closing of the state store";
  state_store.close();
  stop_step = "the closing of the log store";
  log_store.close();
}

}  // namespace kvstore::node::runtime
