// One client connection on an event loop. Reads requests, handles them in order and sends the
// responses.
#pragma once

#include <list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include <Poco/Net/SocketAddress.h>

#include "net/buffered_socket.hpp"
#include "net/clients.hpp"
#include "net/event_loop.hpp"
#include "net/request_head.hpp"
#include "net/work_pool.hpp"
#include "server/call.hpp"
#include "server/call_exchange.hpp"
#include "server/source_reader.hpp"
#include "service.hpp"

namespace kvstore::http {

class Connection;

// An event loop and the state that its connections share.
struct ServerLoop {
  ServerLoop(const sdk::Host& host, std::string name) : loop(host, std::move(name)) {}

  net::EventLoop loop;
  Service* service = nullptr;
  net::Clients* clients = nullptr;
  net::WorkPool* pool = nullptr;
  // Idle connections may be evicted to admit new ones, starting at the front of the list.
  std::list<Connection*> idle, busy;
};

class Connection final : public net::Channel {
 public:
  Connection(ServerLoop* owner, net::Socket socket, const Poco::Net::SocketAddress& client);

  // Closes the connection that has been idle the longest. Returns false if none is idle.
  static bool evict_idle(ServerLoop* owner);

  void on_turn(uint32_t events) override;
  void on_stop() override;
  void on_abort() override { end(); }

 private:
  enum class State : uint8_t {
    kHead,      // idle, or reading a request header
    kBody,      // reading the body, up to the route's limit
    kCall,      // waiting for the handler's response
    kSource,    // sending the response from a BodySource
    kStream,    // sending the response from a Stream
    kResponse,  // the response is complete; waiting until most of it is sent
    kSkip,      // discarding the short remainder of an unread body
    kLinger,    // discarding input before closing, to avoid a TCP reset
    kLast,      // closing once all output is sent
  };

  int fd() const override { return socket_.fd(); }
  const Config& config() const { return owner_->service->config(); }

  bool enter();
  void reject_immediately(const ApiError& error);
  bool step();
  bool transfer();
  bool receive();
  bool wants_input() const;
  bool input_ended();
  bool is_over();
  bool wait();
  void handle_client_timeout(uint64_t now_ns);

  bool read_head();
  void start_call();
  bool read_body();
  void start_handler();
  void run_handler(const ExchangePtr& exchange);
  bool follow_call();
  bool deliver_body();
  bool follow_source();
  bool follow_stream();
  bool skip_body();

  void refuse(const ApiError& error);
  void respond(Response response);
  void describe(Response* response, ResponseContext* context) const;
  void finish_call();
  void count_call();
  void set_send_timeout(bool limited);
  void set_idle(bool idle);
  void linger();
  void end();

  ServerLoop* const owner_;
  net::BufferedSocket socket_;
  const std::string address_, address_and_port_;  // of the client
  std::list<Connection*>::iterator position_;     // position in owner_->idle or owner_->busy
  State state_ = State::kHead;

  size_t received_ = 0;       // bytes received in this turn
  int pieces_ = 0;            // stream pieces taken in this turn
  uint64_t head_due_ns_ = 0;  // deadline in state kHead

  bool entered_ = false, idle_ = false;
  bool streaming_ = false;  // see net::Clients::set_streaming()
  bool stopping_ = false;
  bool head_begun_ = false;
  size_t head_checked_ = 0;
  net::RequestHead head_;
  std::optional<Call> call_;
  std::shared_ptr<CallExchange> exchange_;  // in kCall
  std::shared_ptr<SourceReader> source_;    // in kSource
  std::unique_ptr<Stream> stream_;          // in kStream
  uint64_t stream_due_ns_ = net::kNever;
};

}  // namespace kvstore::http
