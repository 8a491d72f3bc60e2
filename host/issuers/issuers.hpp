// Verifies the tokens of the configured issuers.
//
// Lifecycle: load(), then start() if the node serves.  It must outlive the server.
#pragma once

#include <list>
#include <string>

#include "host/config.hpp"
#include "host/issuers/issuer.hpp"
#include "runtime/outside_token.hpp"

namespace kvstore::host::issuers {

class Issuers {
 public:
  // Errors name the setting.
  Status load(const Config& config);
  void start();

  // See node::runtime::TokenCheck.
  Result<node::runtime::OutsideToken> check(Bytes token, uint64_t wall_ms);

 private:
  std::list<Issuer> issuers_;
};

}  // namespace kvstore::host::issuers
