#include "etcd/kv.hpp"

#include <algorithm>
#include <charconv>
#include <span>

#include <nlohmann/json.hpp>

#include "etcd/late_values.hpp"
#include "etcd/range.hpp"
#include "etcd/validate.hpp"
#include "etcd/write.hpp"
#include "services.hpp"

namespace kvstore::grpc::etcd {
namespace {

Task<> compact(Call& call, const pb::CompactionRequest& request, pb::CompactionResponse* response) {
  if (request.revision() <= 0) throw EngineError(KVS_E_COMPACTED, "");
  nlohmann::json arguments;
  arguments["revision"] = request.revision();
  nlohmann::json result = co_await control(call, "admin.compact", arguments);
  // A leader that has not been upgraded yet omits "previous".
  if (result.value("previous", int64_t{0}) >= request.revision())
    throw EngineError(KVS_E_COMPACTED, "");
  co_await set_header_of_verb(call, result, response->mutable_header());
  while (request.physical() && result.at("more") == true) {
    call.check_active();
    nlohmann::json next = co_await control(call, "admin.compact", arguments);
    result = std::move(next);
  }
  co_await await_applied(call);  // so that this node refuses the compacted revisions too
}

Task<> range_with(Call& call, kvs_read_options options, const pb::RangeRequest& request,
                  pb::RangeResponse* response, LateValues* late) {
  validate(request);
  uint64_t revision = 0;
  const auto fill = [&](Reader& reader) {
    revision = reader.revision();
    read_range(call, reader, request, response, late);
    if (late != nullptr) late->keep(&reader);
  };
  if (options.consistency == KVS_READ_STALE) co_await catch_up(call);
  const ReadCost cost = request.range_end().empty() ? ReadCost::kSmall : ReadCost::kScan;
  co_await read(call, options, std::ref(fill), cost);
  if (options.revision != 0) revision = co_await local_revision(call);
  set_header(call, revision, response->mutable_header());
}

// The locks and elections of etcd's clients (client/v3/concurrency) are built on Range.  They order
// the contenders by creation, and finally read their own key, which ends with its lease in hex.
bool reads_lock_queue(const pb::RangeRequest& request) {
  return request.sort_target() == pb::RangeRequest::CREATE || request.max_create_revision() != 0;
}

bool found_lock_key(const pb::RangeRequest& request, const pb::RangeResponse& response) {
  if (!request.range_end().empty() || response.kvs().empty()) return false;
  const std::string& key = request.key();
  int64_t lease = 0;
  std::from_chars(key.data() + (key.rfind('/') + 1), key.data() + key.size(), lease, 16);
  return lease != 0 && lease == response.kvs(0).lease();
}

bool uses_weaker_default(const Call& call, const pb::RangeRequest& request) {
  // A stale node may not have reached a revision that the client has seen.
  return call.context().options.default_read.consistency != KVS_READ_LINEARIZABLE &&
         request.revision() <= 0 && !request.serializable() && !reads_lock_queue(request);
}

kvs_read_options requested_options(const pb::RangeRequest& request) {
  return read_options(request.serializable() ? KVS_READ_STALE : KVS_READ_LINEARIZABLE,
                      static_cast<uint64_t>(std::max<int64_t>(request.revision(), 0)));
}

Task<> range_by_default(Call& call, const pb::RangeRequest& request, pb::RangeResponse* response,
                        LateValues* late) {
  co_await range_with(call, call.context().options.default_read, request, response, late);
  if (!found_lock_key(request, *response)) co_return;
  response->Clear();
  co_await range(call, request, response, late);
}

template <typename Request, typename Response>
using Handler = Task<> (*)(Call&, const Request&, Response*, LateValues*);

template <typename Request, typename Response>
Task<> serve(Call& call, Handler<Request, Response> handler) {
  Request request;
  co_await call.receive_one(&request);
  Response response;
  LateValues late(call);
  co_await handler(call, request, &response, &late);
  co_await late.send(&response);
}

template <typename Request, typename Response>
Method with_late_values(const char* path, Handler<Request, Response> handler) {
  return {.path = path, .protocol = kProtocol, .handler = [handler](Call& call) {
            return serve(call, handler);
          }};
}

}  // namespace

kvs_read_options read_options_for(const Call& call, const pb::RangeRequest& request) {
  return uses_weaker_default(call, request) ? call.context().options.default_read
                                            : requested_options(request);
}

Task<> handle_range(Call& call, const pb::RangeRequest& request, pb::RangeResponse* response,
                    LateValues* late) {
  // `etcdctl endpoint health` reads this key.
  if (request.key() == "health" && request.range_end().empty()) call.set_exempt();
  if (uses_weaker_default(call, request)) return range_by_default(call, request, response, late);
  return range(call, request, response, late);
}

Task<> range(Call& call, const pb::RangeRequest& request, pb::RangeResponse* response,
             LateValues* late) {
  return range_with(call, requested_options(request), request, response, late);
}

Task<> put(Call& call, const pb::PutRequest& request, pb::PutResponse* response, LateValues* late) {
  validate(request);
  check_size(call, request);
  if (request.lease() < 0) throw etcd_error(Code::kNotFound, "requested lease not found");
  kvs_op op = to_op(request);
  api::ValueWriter large(call, engine_call(call), request.key(), request.prev_kv(), op.value.len);
  if (op.value.len > kInlineValueBytesMax) {
    co_await large.append(request.value(), /*is_last=*/true);
    large.attach(&op);
  }
  const kvs_txn txn = make_txn({}, {&op, 1}, {});
  ReturnedItems items(call, late);
  uint64_t revision = 0;
  const auto take = [&](const kvs_result& result) {
    revision = result.revision;
    if (result.ops->item_count != 0) items.copy(*result.ops->items, response->mutable_prev_kv());
  };
  co_await transact(call, engine_call(call), txn, std::ref(take));
  if (!items.is_complete()) co_await items.complete(revision - 1);
  set_header(call, revision, response->mutable_header());
}

// A range that exceeds the limits of one transaction is deleted in steps.
Task<> delete_range(Call& call, const pb::DeleteRangeRequest& request,
                    pb::DeleteRangeResponse* response, LateValues* late) {
  validate(request);
  check_size(call, request);
  api::RangeDelete steps(to_op(request));
  if (late != nullptr) late->expect_steps();
  for (bool has_more = true; has_more;) {
    ReturnedItems items(call, late);
    uint64_t revision = 0;
    const auto take = [&](const kvs_result& result) {
      revision = result.revision;
      response->set_deleted(response->deleted() + static_cast<int64_t>(result.ops->count));
      for (const kvs_item& item : std::span(result.ops->items, result.ops->item_count)) {
        items.copy(item, response->add_prev_kvs());
      }
    };
    try {
      has_more = co_await steps.step(call, engine_call(call), std::ref(take));
    } catch (EngineError& error) {
      error.may_have_committed |= response->deleted() != 0;
      throw;
    }
    co_await items.complete(revision - 1);
    set_header(call, revision, response->mutable_header());
  }
}

void add_kv_service(Router* router) {
  router->add({.path = "/etcdserverpb.KV/Range", .protocol = kProtocol, .handler = serve_range});
  router->add(kProtocol, "/etcdserverpb.KV/RangeStream", range_stream);
  router->add(with_late_values("/etcdserverpb.KV/Put", put));
  router->add(with_late_values("/etcdserverpb.KV/DeleteRange", delete_range));
  router->add(with_late_values("/etcdserverpb.KV/Txn", txn));
  router->add(kProtocol, "/etcdserverpb.KV/Compact", compact);
}

}  // namespace kvstore::grpc::etcd
