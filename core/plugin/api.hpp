// C++ wrapper for kvstore.api/1: a front end that serves clients.
#pragma once

#include <memory>
#include <string>

#include <kvstore/abi/api.h>

#include "base/status.hpp"
#include "plugin/metric.hpp"
#include "plugin/options.hpp"

namespace kvstore::plugin {

struct ApiOptions {
  std::string name;               // instance name, unique among the front ends
  std::string listen_address;     // "127.0.0.1:8081"; port 0: any free one
  std::string advertise_address;  // the address given to clients; empty: the bound address
  std::string config_json;        // the plugin's "options" object
  std::string node_name;          // this node's name in the cluster
};

// Owns one API instance of a plugin.
//
// Lifecycle: open() does not bind; start() begins serving. Drain the engine before stop(), which
// joins the plugin's threads. close() and the destructor call stop() if necessary.
// Concurrency: main thread only, except bound_address().
class Api {
 public:
  // `engine` must stay valid until stop() returns.
  static Result<Api> open(const kvs_api_api* table, const kvs_host* host, const ApiOptions& options,
                          const kvs_engine* engine, const InstanceOptions& instance);

  bool is_open() const { return handle_ != nullptr; }
  Status start();
  void stop();
  void close() { handle_.reset(); }
  // Returns the actual address after start(). Useful if the configured port was 0.
  Result<std::string> bound_address() const;

 private:
  struct Handle;
  struct Close {
    void operator()(Handle* handle) const;
  };
  std::unique_ptr<Handle, Close> handle_;
};

}  // namespace kvstore::plugin
