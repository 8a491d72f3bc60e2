// Runs one HTTP request as a call.
#pragma once

#include <memory>
#include <string_view>

#include "gateway/probes.hpp"
#include "net/http_session.hpp"

namespace kvstore::grpc::gateway {

// Lifecycle: construct, then start() once.  The destructor cancels an unfinished call.
class Exchange final : public Stream {
 public:
  // `fields` are headers for the response.
  Exchange(Scheduler* scheduler, net::HttpSession* session,
           const Poco::Net::NameValueCollection& fields)
      : scheduler_(scheduler), session_(session), fields_(fields) {}
  Exchange(const Exchange&) = delete;
  ~Exchange();

  // `body` must outlive the exchange.
  void start(const Method& method, Metadata metadata, std::string_view body);
  void start(Probe probe, Metadata metadata, std::string_view query);
  void on_writable();

  Input receive(Message* request) override;
  bool is_costly() const override;
  void send(const Message& response) override;
  Encoder slow_encoder() const override;
  void send_encoded(std::string response) override;
  void send_piece(std::string head, std::string piece, uint64_t rest_bytes) override;
  const RangeFormat& range_format() const override;
  bool can_send() const override { return !session_->is_full(); }
  void finish(const Status& status) override;

 private:
  struct HttpCall;
  void respond(Reply reply);
  void send_line(std::string_view line);

  Scheduler* const scheduler_;
  net::HttpSession* const session_;
  const Poco::Net::NameValueCollection& fields_;
  std::shared_ptr<HttpCall> call_;
  const Method* method_ = nullptr;
  std::string_view unread_;
  bool is_counted_ = false;  // the elements of the whole body
  uint64_t turn_ns_ = 0;     // the time of the event loop's turn that turn_cost_ belongs to
  size_t turn_cost_ = 0;
};

}  // namespace kvstore::grpc::gateway
