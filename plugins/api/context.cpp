#include "api/context.hpp"

namespace kvstore::api {

Context::Context(const Setup& setup, const net::ServerOptions& options, const std::string& protocol,
                 const char* connections_help, size_t threads_max)
    : Service(setup.host, options, setup.address,
              net::Load(setup.host, "kvstore_" + protocol + "_connections", connections_help,
                        setup.name, "", options.max_connections)),
      engine(setup.engine),
      name(setup.name),
      node_name(setup.node_name),
      queued_readers_max(engine.limits().readers_max / 64),
      pool(protocol + "-work", options.work_threads, threads_max) {}

void Context::add_loop(net::EventLoop* loop) {
  schedulers_.push_back(std::make_shared<Scheduler>(loop, this, schedulers_.size()));
  loop->add(schedulers_.back());
}

}  // namespace kvstore::api
