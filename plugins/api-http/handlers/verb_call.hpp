// Requests that run a single control verb of VERBS.md, which validates its arguments.
#pragma once

#include <functional>

#include "handlers/json_body.hpp"
#include "handlers/kv_common.hpp"

namespace kvstore::http {

// Collects the arguments of a verb, runs it, and responds with its JSON result.
class VerbCall {
 public:
  using Adjust = std::function<void(Response*)>;

  // `known` lists the query parameters of the route.
  VerbCall(Context& context, const Request& request, Exchange& exchange,
           std::initializer_list<std::string_view> known = {})
      : params(request.query, known), context_(context), request_(request), exchange_(exchange) {}

  // Replaces the arguments with the fields of the body.
  VerbCall& body(std::initializer_list<std::string_view> known) {
    arguments = parse_document(request_, known);
    return *this;
  }
  VerbCall& set(const std::string& field, nlohmann::json value) {
    arguments[field] = std::move(value);
    return *this;
  }
  // The task does not refer to this object.  `adjust` may change the response.
  Task<> run(const char* verb, Adjust adjust = {}) const {
    return run(make_call(context_, request_, params), verb, std::move(adjust));
  }
  Task<> run(const kvs_call& call, const char* verb, Adjust adjust = {}) const {
    return respond(exchange_, call, verb, arguments.dump(), std::move(adjust));
  }
  // Passes the body as it is.  Parsing a large one would delay the event loop.
  Task<> run_on_body(const char* verb) const {
    return respond(exchange_, make_call(context_, request_, params), verb,
                   std::string(request_.body), {});
  }

  const Params params;
  nlohmann::json arguments = nlohmann::json::object();

 private:
  static Task<> respond(Exchange& exchange, kvs_call call, const char* verb, std::string document,
                        Adjust adjust) {
    Response response;
    const auto take = [&](const kvs_result& result) {
      describe(result, &response);
      response.body.assign(sdk::view(result.json)).push_back('\n');
    };
    co_await control(exchange, call, verb, document, take);
    if (adjust) adjust(&response);
    exchange.respond(std::move(response));
  }

  Context& context_;
  const Request& request_;
  Exchange& exchange_;
};

}  // namespace kvstore::http
