// Serves the requests of one connection.
#pragma once

#include <memory>

#include "exchange.hpp"

namespace kvstore::http {

class Session final : public net::HttpSession {
 public:
  Session(Service* service, net::SessionContext session)
      : HttpSession(std::move(session)), service_(service) {}
  Session(const Session&) = delete;
  Session& operator=(const Session&) = delete;
  ~Session() override { end_request(); }

  void stop() override;
  State state() const override;
  bool lets_client_pause() const override { return false; }

 private:
  void start_request() override;
  void on_progress() override { exchange_->wake(); }
  void refuse(const net::HttpError& cause) override;
  void end_request() override;

  Service* const service_;
  std::shared_ptr<Exchange> exchange_;
};

}  // namespace kvstore::http
