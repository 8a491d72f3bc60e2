// Shared code of etcd's services: errors, the response header, keys and ranges.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include <etcd/header.pb.h>
#include <etcd/mvcc.pb.h>

#include "rpc/change.hpp"
#include "rpc/engine.hpp"

namespace kvstore::grpc::etcd {

namespace pb = ::etcdserverpb;

// Returns a status with the message "etcdserver: <text>".  Clients recognize errors by their text.
Status etcd_error(Code code, std::string_view text);
Status translate(const EngineError& error);
// The engine refuses the requests of clients until the node has been up to date once.  Applies that
// rule to a call that may not make such a request, as to a read of this consistency.
Task<> await_first_catch_up(Call& call, uint32_t consistency = KVS_READ_STALE);
// Refreshes call.node().  Throws "no leader" if there is none and the client requires one.
Task<> admit(Call& call);
inline constexpr Protocol kProtocol{translate, admit, /*extends_sessions=*/true};

// [loop]
void set_header(const Call& call, uint64_t revision, pb::ResponseHeader* header);
// Waits until this node has applied a verb that has succeeded.  Returns a revision after it.
Task<uint64_t> await_applied(Call& call);
// Sets the header of a verb that has succeeded with `result`.
Task<> set_header_of_verb(Call& call, const nlohmann::json& result, pb::ResponseHeader* header);

// The result refers to the arguments.
kvs_range to_engine_range(std::string_view key, std::string_view range_end);
// The same, but returns nothing if the range cannot contain a key.
std::optional<kvs_range> to_range(std::string_view key, std::string_view range_end);

}  // namespace kvstore::grpc::etcd
