// One TCP connection: its I/O, its admission, and the choice of its protocol.
#pragma once

#include <list>
#include <memory>
#include <string>

#include <Poco/Net/SocketAddress.h>

#include "net/buffered_socket.hpp"
#include "net/clients.hpp"
#include "net/event_loop.hpp"
#include "rpc/memory_charge.hpp"
#include "server/session.hpp"

namespace kvstore::grpc {

class Connection;

// An event loop, and the state that its connections share.
struct ServerLoop {
  ServerLoop(Context* context, const std::string& name)
      : loop(context->host, name), scheduler(std::make_shared<Scheduler>(&loop, context)) {}

  net::EventLoop loop;
  const std::shared_ptr<Scheduler> scheduler;
  SessionContext session_context{};  // without the members that depend on the connection
  net::Clients* clients = nullptr;
  std::list<Connection*> idle, busy;  // least recently active first
};

// Lifecycle: make_shared, wake().  Concurrency: see net::Channel.
class Connection final : public net::Channel {
 public:
  Connection(ServerLoop* owner, net::Socket socket, const Poco::Net::SocketAddress& client);

  // Closes the connection that has been idle for the longest time.  Returns false if none is idle.
  static bool evict_idle(ServerLoop* owner);

  void on_turn(uint32_t events) override;
  void on_stop() override;
  void on_abort() override { close(); }

 private:
  enum class Phase : uint8_t {
    kNew,
    kDetecting,  // waits for the first bytes
    kServing,
    kFlushing,   // the session has ended, but its output has not been sent
    kLingering,  // waits for the client to close
  };

  int fd() const override { return socket_.fd(); }
  Context& context() const { return *owner_->session_context.context; }
  uint64_t after_ms(uint64_t ms) const { return loop().now_ns() + ms * 1'000'000; }
  bool wants_input() const { return socket_.input().size() <= context().options.max_header_bytes; }

  // These return false if the connection must be closed.
  bool admit();
  bool receive();
  bool serve();
  bool schedule();

  void detect_protocol();
  void set_idle(bool is_idle);
  void close();

  ServerLoop* const owner_;
  net::BufferedSocket socket_;
  const Poco::Net::SocketAddress client_;
  MemoryCharge buffer_charge_;
  std::unique_ptr<Session> session_;  // only in kServing
  Phase phase_ = Phase::kNew;
  uint64_t phase_due_ns_ = net::kNever;
  bool is_idle_ = false;
  bool lingers_ = true;  // false if it was idle at shutdown, so that no response can be lost
  std::list<Connection*>::iterator position_;  // in owner_->idle or owner_->busy
};

}  // namespace kvstore::grpc
