// The calls of a mirror to one kvstore cluster.  The backup agent reads its feed this way too.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include <kvstore/client/client.hpp>

#include <nlohmann/json.hpp>

#include "kv/mirror/document.hpp"
#include "kv/mirror/queries.hpp"
#include "kv/mirror/steps.hpp"

namespace kvstore::mirror {

using client::Error;
using Failure = std::optional<Error>;

// Returns an error that repeating cannot fix.
inline Error refusal(std::string message, std::string code = "refused") {
  return {client::ErrorKind::kRefused, std::move(code), std::move(message)};
}

// Returns an error that may pass.
inline Error waiting(std::string why) {
  return {client::ErrorKind::kNoLeader, "waiting", std::move(why)};
}

// Returns an error after which a command looks at both clusters again.
inline Error roles_changed() {
  return refusal("the roles have changed", "mirror_changed");
}

template <typename T>
Failure failure_of(const client::Result<T>& result) {
  return result ? Failure() : result.error();
}

// Not thread-safe.
class Cluster {
 public:
  explicit Cluster(client::Client client) : client_(std::move(client)) {}

  client::Client& client() { return client_; }

  client::Result<kv::MirrorStatus> status() { return call<kv::MirrorStatus>("", {}); }

  template <typename Query>
  client::Result<typename Query::Response> ask(const Query& query) {
    return call<typename Query::Response>(Query::kVerb, kv::document_text<nlohmann::json>(query));
  }

  // Sends a step or an upload.  After "mirror_changed", only the status tells what has happened:
  // an earlier attempt of this call may have caused the change.
  template <typename Step>
  Failure take(const Step& step) {
    const auto response =
        call<kv::StepResponse>(Step::kVerb, kv::document_text<nlohmann::json>(step));
    if (!response || response->is_complete) return failure_of(response);
    return refusal("only a part of the changes was applied", "mirror_changed");
  }

 private:
  template <typename Response>
  client::Result<Response> call(const char* verb, const std::string& document) {
    client::Result<std::string> text = client_.mirror_json(verb, document);
    if (!text) return text.error();
    Response response;
    const Status read =
        kv::parse_document<nlohmann::json>(std::move(*text), kv::UnknownFields::kIgnore, &response);
    if (read.ok()) return response;
    return Error{client::ErrorKind::kMalformedResponse, "malformed_response",
                 "the response is malformed: " + read.message()};
  }

  client::Client client_;
};

}  // namespace kvstore::mirror
