#include "native/service.hpp"

#include <algorithm>

#include <kvstore/sdk/site.hpp>
#include <kvstore/sdk/text/duration.hpp>

#include "services.hpp"

namespace kvstore::grpc::native {
namespace {

struct BoundMethod {
  const Message* request_type;
  const Message* response_type;
  Handler handler;
  bool streams_requests;
};

v1::ResponseHeader* complete_header(const Call& call, Message* response, bool is_foreign = false) {
  v1::ResponseHeader* header = header_of(response);
  header->set_cluster_id(call.node().cluster_uuid);
  header->set_node_id(call.context().node_name);
  header->set_term(call.keyspace().term);
  const Context& context = call.context();
  std::string site = sdk::site_of(context.engine.table(), context.keyspaces.own(), is_foreign);
  if (!site.empty()) header->set_site(std::move(site));
  return header;
}

void check_cluster(const Call& call, const Message& request) {
  const std::string& wanted = header_of(request).cluster_id();
  const std::string& own = call.node().cluster_uuid;
  if (wanted.empty() || wanted == own) return;
  if (!own.empty()) {
    throw refusal(421, "wrong_cluster",
                  "this node belongs to cluster " + own + ", not to cluster " + wanted);
  }
  // The node may join any cluster at any moment.  Serve only requests about the node itself.
  if (request.GetDescriptor() != v1::EmptyRequest::descriptor()) {
    throw refusal(503, "unreachable", "this node has not joined a cluster yet");
  }
}

Task<> receive_request(Call& call, Message* request) {
  try {
    co_await call.receive_one(request);
  } catch (const Status& status) {
    if (status.code != Code::kResourceExhausted || !status.details.empty()) throw;
    throw refusal(413, "too_large", status.message);
  }
}

// The wait for the hash of a password ends at the client's deadline, not at the default one.
Task<> run_patiently(Call& call, const BoundMethod& method, const Message& request,
                     Message* response) {
  constexpr uint64_t kPatienceMs = 60'000;  // without any deadline
  const uint64_t deadline_ns = call.metadata().deadline_ns != net::kNever
                                   ? call.metadata().deadline_ns
                                   : call.now_ns() + kPatienceMs * kMillisecondNs;
  while (true) {
    const uint64_t default_ns = call.now_ns() + kTimeoutMs * kMillisecondNs;
    try {
      co_await method.handler(call, request, response);
      co_return;
    } catch (const EngineError& error) {
      // An earlier refusal is for wrong passwords, or because the queue is full.
      const bool has_waited = error.code == "too_many_logins" && call.now_ns() >= default_ns;
      if (!has_waited || call.now_ns() >= deadline_ns || call.may_have_written()) throw;
    }
    call.check_active();
    response->Clear();
  }
}

Task<> serve_method(Call& call, const BoundMethod& method) {
  const std::unique_ptr<Message> request(method.request_type->New());
  const std::unique_ptr<Message> response(method.response_type->New());
  const auto fail = [&call](v1::Error error) {
    v1::ResponseHeader* header = complete_header(call, &error, error.code() == "wrong_cluster");
    if (header->revision() == 0) header->set_revision(call.node().revision);
    if (error.http_status() == 401) {  // a client without a user learns nothing about the cluster
      header->clear_revision();
      header->clear_term();
      error.clear_leader();
    }
    throw status_of(error);
  };
  try {
    co_await receive_request(call, request.get());
    check_cluster(call, *request);
    const bool is_patient = !method.streams_requests && header_of(*request).timeout_ms() == 0;
    Task<> task = is_patient ? run_patiently(call, method, *request, response.get())
                             : method.handler(call, *request, response.get());
    co_await task;
  } catch (const v1::Error& error) {
    fail(error);
  } catch (const api::ApiError& error) {
    fail(to_message(call.may_have_written() ? error_after_write(error) : error));
  } catch (EngineError& error) {
    call.add_code(&error);
    fail(to_message(api::error_of(error)));
  }
  v1::ResponseHeader* header = complete_header(call, response.get());
  if (header->revision() == 0) header->set_revision(call.node().revision);
  try {
    call.send(*response);
  } catch (const Status& status) {
    if (status.code != Code::kUnavailable || !call.may_have_written()) throw;
    fail(to_message(api::error_from_status(KVS_E_INDETERMINATE, status.message)));
  }
}

}  // namespace

void add_method(Router* router, const char* name, Handler handler) {
  const auto* service = v1::Item::descriptor()->file()->service(0);
  const auto* method = service->FindMethodByName(name);
  auto* factory = google::protobuf::MessageFactory::generated_factory();
  const BoundMethod bound{factory->GetPrototype(method->input_type()),
                          factory->GetPrototype(method->output_type()), std::move(handler),
                          method->client_streaming()};
  const Protocol protocol{
      [](const EngineError& error) { return status_of(to_message(api::error_of(error))); },
      refresh_node};
  router->add({"/" + service->full_name() + "/" + name, method->client_streaming(),
               method->server_streaming(), protocol,
               [bound](Call& call) { return serve_method(call, bound); }});
}

void add_service(Router* router) {
  add_read_methods(router);
  add_write_methods(router);
  add_control_methods(router);
}

const v1::RequestHeader& header_of(const Message& request) {
  return static_cast<const v1::RequestHeader&>(
      request.GetReflection()->GetMessage(request, request.GetDescriptor()->field(0)));
}

v1::ResponseHeader* header_of(Message* response) {
  return static_cast<v1::ResponseHeader*>(
      response->GetReflection()->MutableMessage(response, response->GetDescriptor()->field(0)));
}

kvs_call caller_of(Call& call, const v1::RequestHeader& header, uint64_t default_ms) {
  require(header.timeout_ms() <= sdk::kDurationMaxMs, "timeout_ms: must be at most a day");
  const uint64_t timeout_ms = header.timeout_ms() != 0 ? header.timeout_ms() : default_ms;
  kvs_call caller = engine_call(call);
  caller.deadline_ns =
      std::min(call.metadata().deadline_ns, call.now_ns() + timeout_ms * kMillisecondNs);
  return caller;
}

Task<> send_piece(Call& call, Message* response, uint64_t until_ns) {
  complete_header(call, response);
  call.send(*response);
  // Clear() would keep the memory.
  response->GetReflection()->Swap(response, std::unique_ptr<Message>(response->New()).get());
  while (!call.can_send()) {
    if (call.now_ns() >= until_ns) throw refusal(503, "timeout", "the client reads too slowly");
    co_await call.wait(until_ns);
  }
}

kvs_range range_of(const v1::Range& range) {
  const bool has_key = !range.key().empty(), has_prefix = !range.prefix().empty();
  const bool has_bounds = !range.start().empty() || !range.end().empty();
  require(has_key + has_prefix + has_bounds + range.all() <= 1,
          "set only one of key, prefix, start and end, and all");
  if (has_key) return {sdk::slice(range.key()), {}, KVS_RANGE_KEY, 0};
  if (has_prefix) return {sdk::slice(range.prefix()), {}, KVS_RANGE_PREFIX, 0};
  if (!has_bounds) return {{}, {}, KVS_RANGE_ALL, 0};
  if (range.end().empty()) return {sdk::slice(range.start()), {}, KVS_RANGE_FROM, 0};
  return {sdk::slice(range.start()), sdk::slice(range.end()), KVS_RANGE_UNTIL, 0};
}

void copy_item(const kvs_item& item, bool with_value, v1::Item* out) {
  out->set_key(std::string(sdk::view(item.key)));
  if (with_value &&
      (item.value.len < item.value_bytes || item.value_bytes > kInlineValueBytesMax)) {
    out->set_value_bytes(item.value_bytes);
    out->set_value_omitted(true);
  } else if (with_value) {
    out->set_value(std::string(sdk::view(item.value)));
  }
  out->set_create_revision(item.create_revision);
  out->set_mod_revision(item.mod_revision);
  out->set_version(item.version);
  if (item.lease != 0) out->set_lease(item.lease);
  if (item.ttl_ms != 0) out->set_ttl_ms(item.ttl_ms);
}

}  // namespace kvstore::grpc::native
