// The failure of an engine call, as an exception.  Needs nlohmann_json.
#pragma once

#include <cstdint>
#include <exception>
#include <string>
#include <type_traits>
#include <utility>

#include <kvstore/abi/api.h>
#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/slice.hpp>
#include <kvstore/sdk/text/json.hpp>

#include <nlohmann/json.hpp>

namespace kvstore::sdk {

// A copy of a failed kvs_result.  An API plugin translates it into an error of its protocol.
struct EngineError : std::exception {
  EngineError(kvs_status engine_status, std::string text)
      : status(engine_status),
        message(std::move(text)),
        may_have_committed(status == KVS_E_INDETERMINATE) {}
  explicit EngineError(const kvs_result& result)
      : status(result.status),
        message(view(result.message)),
        json(view(result.json)),
        may_have_committed(result.committed != KVS_COMMITTED_NO || status == KVS_E_INDETERMINATE),
        revision(result.revision),
        term(result.at.term),
        compacted_revision(result.compacted_revision),
        leader_name(view(result.leader_name)),
        leader_api_address(view(result.leader_api_address)) {
    const auto document = parse_json<nlohmann::json>(json);
    if (document.contains("code") && document["code"].is_string()) code = document["code"];
    if (document.contains("retry_after_ms") && document["retry_after_ms"].is_number_unsigned())
      retry_after_ms = document["retry_after_ms"];
  }

  const char* what() const noexcept override { return message.c_str(); }
  // Returns true if the engine has refused the user.
  bool is_access_error() const { return status == KVS_E_UNAUTHENTICATED || status == KVS_E_DENIED; }
  bool is_rate_limited() const { return code == "rate_limited"; }

  kvs_status status;
  std::string message;
  std::string code;  // more specific than the status (VERBS.md), or empty
  std::string json;  // kvs_result.json
  bool may_have_committed;
  bool has_request_id = false;  // for the caller to set: a retry of this write is safe
  uint64_t retry_after_ms = 0, revision = 0, term = 0, compacted_revision = 0;  // 0: unknown
  std::string leader_name, leader_api_address;                                  // empty: unknown
};

// Calls a function of kvs_engine, and passes it a kvs_error after the arguments.  Throws
// EngineError unless it returns OK or `expected`.  Returns true for OK.
template <kvs_status expected = KVS_OK, typename Function, typename... Arguments>
bool call_engine(Function function, Arguments... arguments) {
  kvs_error error = make_error();
  const kvs_status status = function(arguments..., &error);
  if (status == KVS_OK) return true;
  if (status == expected) return false;
  EngineError failure(status, error.message);
  constexpr bool kTakesCall = (std::is_same_v<Arguments, const kvs_call*> || ...);
  if (kTakesCall && status == KVS_E_NOT_FOUND) failure.code = "keyspace_not_found";
  throw failure;
}

}  // namespace kvstore::sdk
