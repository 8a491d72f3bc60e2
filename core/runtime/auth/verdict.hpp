// The input and the output of an access check.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include <kvstore/abi/api.h>

#include "kv/auth/rules.hpp"
#include "runtime/outside_token.hpp"

namespace kvstore::node::runtime {

struct UnverifiedPassword;

// The requirements of a request.  Borrows from the request.  The default is any authenticated user.
struct Access {
  // At most one of these four.
  const kv::Txn* txn = nullptr;
  const kv::Range* range = nullptr;        // to read
  const Bytes* key = nullptr;              // to read
  const std::string* arguments = nullptr;  // of the verb `action`

  kv::auth::Need need = kv::auth::Need::kUser;
  Bytes action = {};

  bool writes = false;       // needs `write` on some key
  bool local_state = false;  // reads this node's state without a read barrier
  bool early = false;        // is served before a new node has caught up
  bool diagnostic = false;   // root's certificate suffices before the first administrator exists
  bool probe = false;        // identifies the caller, but is never refused
  bool login = false;        // needs a user in every mode, and the newest rules
};

struct Verdict {
  Status status;  // OK: the request may run
  uint64_t retry_after_ms = 0;
  uint64_t extra_ms = 0;  // the wait for a hash, which does not count against a default deadline
  uint64_t confirmed_ms = 0;  // when a read barrier showed that the rules were current; 0: never

  // The authenticated user, also if the request is denied.
  kv::auth::Caller caller;
  std::string user;      // empty: anonymous
  const char* via = "";  // "session", "key", "password", "certificate" or "issuer"
  std::shared_ptr<const OutsideToken> token;  // if the caller has sent a valid one
  std::string claimed;                        // the user whose credential was refused
  // The user's number if the user has only a share of each limit.  0: root, or auth is not on.
  uint64_t limited_user = 0;
  // A refusal that is only audited: in Mode::kObserve, of a probe, or without a quorum.
  Status would_refuse;

  bool pending = false;          // a read barrier or a hash may change this verdict
  bool awaits_catch_up = false;  // the refusal is that of FirstCatchUp
  bool deferred = false;         // the engine function has already returned
  std::shared_ptr<const UnverifiedPassword> unverified;
};

// A copy of the identity and the flags of a call.
class CallCopy {
 public:
  explicit CallCopy(const kvs_call& call);
  // Borrows from this object.  The call has the default deadline, and no KVS_CALL_MORE.
  kvs_call get() const;

 private:
  uint32_t flags_;
  std::string principal_, credential_, remote_address_;
};

}  // namespace kvstore::node::runtime
