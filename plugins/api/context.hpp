// The state that the calls of one started plugin share.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <kvstore/sdk/engine.hpp>
#include <kvstore/sdk/keyspaces.hpp>

#include "api/scan_queue.hpp"
#include "api/scheduler.hpp"
#include "net/service.hpp"

namespace kvstore::api {

// The arguments of the plugin's open(), except for its own options.
struct Setup {
  sdk::Host host;
  sdk::Engine engine;
  std::string name;  // of this instance in `apis`
  std::string node_name;
  net::ListenAddress address;
};

inline constexpr const char* kKeyspaceReplaced = "the keyspace was deleted or recovered";

// A plugin derives from it, and adds its protocols.  Destroy it after the server.  [any-thread]
class Context : public net::Service {
 public:
  // `protocol`, such as "http", names the metrics and the threads.  Borrows `options`.
  Context(const Setup& setup, const net::ServerOptions& options, const std::string& protocol,
          const char* connections_help, size_t threads_max = net::WorkPool::kThreadsMax);

  void add_loop(net::EventLoop* loop) override;
  // Returns the error "not_hosted" if other nodes must serve the keyspace, or "keyspace_not_found".
  // Returns UNREACHABLE if this node cannot tell whether it exists, or learned of it only after
  // the request was bound to `group`.
  std::optional<sdk::EngineError> misdirection(std::string_view keyspace, uint64_t group) const;
  // Returns true if the keyspace was deleted or recovered since a request was bound to `group`.
  bool is_replaced(std::string_view keyspace, uint64_t group) const;
  Scheduler* scheduler(size_t loop_index) const { return schedulers_[loop_index].get(); }

  const sdk::Engine engine;
  const sdk::Keyspaces keyspaces{engine.table()};
  // Null if the host lacks it.
  const kvs_call_runner* const call_runner = find_call_runner(engine.table());
  const std::string name, node_name;      // as in Setup
  std::atomic<size_t> queued_readers{0};  // open, and waiting for a thread
  const size_t queued_readers_max;        // further reads hold none while they are queued
  ScanQueue scans{&pool};
  net::WorkPool pool;  // last, so that its threads end first

 private:
  static const kvs_call_runner* find_call_runner(const kvs_engine* table);

  std::vector<std::shared_ptr<Scheduler>> schedulers_;
};

}  // namespace kvstore::api
