// One TCP connection: its I/O, its admission, and the choice of its protocol.
#pragma once

#include <list>
#include <memory>
#include <string>

#include <Poco/Net/SocketAddress.h>

#include "net/buffered_socket.hpp"
#include "net/clients.hpp"
#include "net/event_loop.hpp"
#include "net/memory_charge.hpp"

namespace kvstore::net {

class Connection;

// An event loop, and the state that its connections share.
struct ServerLoop {
  ServerLoop(Service* shared, Clients* counts, const std::string& name, size_t number)
      : service(shared),
        clients(counts),
        index(number),
        loop(service->host, name + "-" + std::to_string(index)) {
    service->add_loop(&loop);
  }

  Service* const service;
  Clients* const clients;
  const size_t index;
  EventLoop loop;
  std::list<Connection*> idle, busy;  // least recently active first
};

// Lifecycle and concurrency: see Channel.
class Connection final : public Channel {
 public:
  Connection(ServerLoop* owner, Socket socket, const Poco::Net::SocketAddress& client);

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
  Service& service() const { return *owner_->service; }
  uint64_t after_ms(uint64_t ms) const { return loop().now_ns() + ms * kNsPerMs; }
  bool wants_input() const {
    return !has_input_ended_ && socket_.input().size() <= service().limits.max_header_bytes;
  }

  // These return false if the connection must be closed.
  bool admit();
  bool receive();
  bool serve();
  bool schedule();
  bool reject(const char* option, uint64_t limit);

  bool is_send_late(uint64_t* due_ns);
  void open_session();
  void set_idle(bool is_idle);
  void close();

  ServerLoop* const owner_;
  BufferedSocket socket_;
  const Poco::Net::SocketAddress client_;
  MemoryCharge buffer_charge_;
  std::unique_ptr<Session> session_;  // only in kServing
  Phase phase_ = Phase::kNew;
  uint64_t phase_due_ns_ = kNever;
  bool is_idle_ = false;
  bool is_watching_ = false;
  bool has_input_ended_ = false;
  bool lingers_ = true;  // false if closing immediately cannot lose a response
  std::list<Connection*>::iterator position_;  // in owner_->idle or owner_->busy
};

}  // namespace kvstore::net
