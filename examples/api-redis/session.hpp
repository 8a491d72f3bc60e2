// The commands of one client.  Everything here runs on the thread of the event loop.
#pragma once

#include <deque>
#include <map>

#include <kvstore/sdk/host.hpp>
#include <kvstore/sdk/tls.hpp>

#include "engine.hpp"
#include "resp.hpp"

namespace redis {

class Session;

// The state that all sessions of a server share.  No user sees or waits for entries of another.
struct Shared {
  using UserAndKey = std::pair<std::string, std::string>;
  sdk::Host host;
  Engine engine;
  sdk::Tls tls;
  uint64_t reply_bytes_max = 0, subscriptions_max = 0, handshake_timeout_ms = 0;
  // SCAN: the key at which each cursor continues.  Cursors count up from a random number.
  uint64_t last_cursor = 0;
  std::map<uint64_t, UserAndKey> cursors{};
  // INCR: the sessions that want to increment each key.  Only the first one is active.
  std::map<UserAndKey, std::deque<std::shared_ptr<Session>>> increments{};
};

// Runs one command at a time, so pipelined commands keep their order and see earlier writes.
class Session : public std::enable_shared_from_this<Session> {
 protected:
  Session(Shared& shared, std::string address, bool is_loopback)
      : shared_(shared), address_(std::move(address)), is_secure_(is_loopback) {}
  virtual ~Session() = default;

  // Starts a command.  Requires that is_running_ is false.
  void execute(Arguments arguments);
  // Called when the members below have changed outside execute().
  virtual void advance() = 0;

  Shared& shared_;
  const std::string address_;
  bool is_secure_;           // TLS or loopback
  std::string principal_;    // of the client's certificate
  std::string user_;         // "user:NAME", from AUTH or the certificate; empty: anonymous
  std::string output_;       // replies that have not been sent
  bool is_running_ = false;  // a command has not replied yet
  bool is_closing_ = false;  // start no more commands, and close after the last reply
  std::map<std::pair<bool, std::string>, std::shared_ptr<Watch>> watches_;  // by is_pattern, name

 private:
  using Replier = std::function<std::string(const Result&)>;

  void dispatch(const std::string& name);
  void reply(const std::string& text);
  kvs_call call() const;
  Engine::Callback reply_with(Replier replier);

  void auth();
  void ping();
  void config();
  void get(bool is_mget);
  void exists();
  void set();
  void del();
  void incr();
  void try_incr(const Item& seen, int attempt);
  void finish_incr(const std::string& text);
  void scan();
  void subscribe(bool is_pattern);
  void unsubscribe(bool is_pattern);
  void publish(bool is_pattern, const std::string& name, kvs_status status,
               const std::vector<Item>& changes);

  std::string credential_;  // of the last successful AUTH; the engine checks it at every call
  Arguments args_;          // of the current command
  uint64_t incr_queued_ns_ = 0;
};

}  // namespace redis
