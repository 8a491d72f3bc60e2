// Runs one HTTP request as a call.
#pragma once

#include <memory>
#include <string_view>

#include "gateway/probes.hpp"
#include "gateway/response.hpp"

namespace kvstore::grpc::gateway {

// Lifecycle: construct, then start() once.  The destructor cancels an unfinished call.
class Exchange final : public Stream {
 public:
  Exchange(Scheduler* scheduler, ResponseWriter* writer) : scheduler_(scheduler), writer_(writer) {}
  Exchange(const Exchange&) = delete;
  ~Exchange();

  // `body` must outlive the exchange.
  void start(const Method& method, Metadata metadata, std::string_view body);
  void start(Probe probe, Metadata metadata, std::string_view query);
  void on_writable();
  bool is_finished() const { return is_finished_; }

  Input receive(Message* request) override;
  bool is_costly() const override;
  void send(const Message& response) override;
  Encoder slow_encoder() const override;
  void send_encoded(std::string response) override;
  bool can_send() const override { return !writer_->is_full(); }
  void finish(const Status& status) override;

 private:
  struct HttpCall;

  Scheduler* const scheduler_;
  ResponseWriter* const writer_;
  std::shared_ptr<HttpCall> call_;
  const Method* method_ = nullptr;
  std::string_view unread_;
  bool is_counted_ = false;  // the elements of the whole body
  uint64_t turn_ns_ = 0;     // the time of the event loop's round that turn_cost_ belongs to
  size_t turn_cost_ = 0;
  bool is_finished_ = false;
};

}  // namespace kvstore::grpc::gateway
