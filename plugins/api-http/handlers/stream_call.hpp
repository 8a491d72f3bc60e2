// Call attributes for engine calls that follow the handler.
#pragma once

#include <string>

#include "context.hpp"

namespace kvstore::http {

// A copy of the flags and client identity of a kvs_call that can outlive the request.
struct StreamCall {
  explicit StreamCall(const kvs_call& call)
      : flags(call.flags),
        principal(sdk::view(call.principal)),
        credential(sdk::view(call.credential)),
        remote_address(sdk::view(call.remote_address)) {}

  // Returns a call that borrows from this object.
  kvs_call make(uint64_t deadline_ns) const {
    kvs_call call{};
    call.struct_size = sizeof call;
    call.flags = flags;
    call.deadline_ns = deadline_ns;
    lend_to(&call);
    return call;
  }
  // Makes `call` borrow the client's identity from this object.
  void lend_to(kvs_call* call) const {
    call->principal = sdk::slice(principal);
    call->credential = sdk::slice(credential);
    call->remote_address = sdk::slice(remote_address);
  }

  bool is_anonymous() const { return principal.empty() && credential.empty(); }

  uint32_t flags;
  std::string principal, credential, remote_address;
};

}  // namespace kvstore::http
