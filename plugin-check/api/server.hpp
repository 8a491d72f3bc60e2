// An instance of the API plugin under test, with a fake engine behind it.
//
// The host's checking proxy stands between the two.  It fails the case if the plugin passes invalid
// arguments, calls the engine before start() or after stop(), or leaves a handle open.
#pragma once

#include <mutex>
#include <optional>
#include <random>
#include <string>
#include <vector>

#include "api/client.hpp"
#include "api/engine/fake_engine.hpp"
#include "kit/kit.hpp"
#include "kit/wait.hpp"

namespace kvstore::check::api {

struct ServerOptions {
  uint32_t needs = 0;  // bits of Command; the case is skipped unless these commands were given
  std::string listen = "127.0.0.1:0";
  uint32_t flags = 0;
  bool checked = true;  // use the proxy
  bool open = true;
  bool start = true;  // applies only with `open`
};

// Unless they return a status, the functions fail the case if the plugin reports an error.
// Concurrency: the case's thread.
class Server {
 public:
  explicit Server(Context& context, ServerOptions options = {});
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;
  ~Server();

  kvs_status try_open(const Trial& trial);
  kvs_status try_start(kvs_error* err);
  void start();
  // Drains the engine and then stops the plugin, as a host does.
  void stop();
  // The bound address.  It remains available after stop().
  const std::string& address() const { return address_; }

  // Returns new random letters and digits, for a key or a value.
  std::string word(size_t bytes = 24);
  Client client(Command command, const std::string& key, const std::string& value = "") const {
    return Client(context_, command, address_, key, value);
  }
  // Writes a new value through the client, and checks that the engine has stored it.
  void expect_put(const std::string& key);
  // Stores a new value in the engine, and checks that the client reads it.
  void expect_get(const std::string& key);

  // The plugin's calls of txn and read_open so far.
  std::vector<DataCall> calls() const;
  std::vector<DataCall> writes() const;
  // Sets the engine's response to the next call that writes, or to the next one that does not.
  // With `hold`, that call also holds all completions until engine.release().
  struct Plan {
    bool write = true;
    std::optional<Scripted> response = std::nullopt;  // none: the store's
    bool hold = false;
  };
  void plan(Plan next);
  bool plan_is_used() const;

  FakeEngine engine;

 private:
  std::optional<Scripted> on_call(const DataCall& call);

  Context& context_;
  const ServerOptions options_;
  kvs_host host_;  // test_host(), except that a violation found by the proxy fails the case
  const kvs_api_api* table_;
  kvs_api* api_ = nullptr;
  bool started_ = false;
  std::string address_;
  std::mt19937_64 random_;

  mutable std::mutex mutex_;  // guards the members below
  std::vector<DataCall> calls_;
  std::optional<Plan> plan_;
};

}  // namespace kvstore::check::api
