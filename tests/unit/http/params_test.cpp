// Goal: queries and options are accepted only when every part of them is understood.
// Method: tables of queries and option objects, and the name that the refusal must contain.
#include "params.hpp"

#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/slice.hpp>

#include <doctest/doctest.h>
#include <nlohmann/json.hpp>

#include "api_error.hpp"
#include "options.hpp"

namespace kvstore::http::params_test {
namespace {

std::string refusal_of(std::string_view query) {
  try {
    const Params params(query, {"limit", "prev", "wait_for"});
    params.boolean("prev", false);
    params.unsigned_integer("limit");
    params.duration_ms("wait_for");
    return "";
  } catch (const ApiError& e) {
    CHECK(e.http_status == 400);
    return e.code + ": " + e.what();
  }
}

Config config_of(const std::string& text) {
  return parse_config(sdk::slice(text));
}

}  // namespace

TEST_CASE("known parameters") {
  const Params params("limit=5&prev&wait_for=2s&timeout=1", {"limit", "prev", "wait_for"});
  CHECK(params.unsigned_integer("limit") == 5);
  CHECK(params.boolean("prev", false));
  CHECK(params.duration_ms("wait_for") == 2000);
  CHECK(params.duration_ms("timeout") == 1000);
  CHECK(params.boolean("forward", true));
  CHECK(params.text("none") == nullptr);
}

TEST_CASE("refused queries name the parameter") {
  CHECK(refusal_of("limit=x").find("\"limit\"") != std::string::npos);
  CHECK(refusal_of("prev=x").find("\"prev\"") != std::string::npos);
  CHECK(refusal_of("wait_for=x").find("\"wait_for\"") != std::string::npos);
  CHECK(refusal_of("limit=1&limit=1").find("twice") != std::string::npos);
  CHECK(refusal_of("colour=1").find("invalid: unknown parameter \"colour\"") == 0);
  CHECK(refusal_of("a=%zz").find("escape") != std::string::npos);
}

TEST_CASE("defaults of the options, and health's reserve of connections") {
  const Config c = config_of("");
  CHECK(c.event_loops == 0);
  CHECK(c.work_threads == 4);
  CHECK(c.max_connections == 6144);
  CHECK(c.max_data_requests == 4096);
  CHECK(c.max_body_bytes == 1u << 30);
  CHECK(c.max_value_bytes == 67108864);
  CHECK(c.max_key_bytes == 4096);
  for (uint64_t connections = 8; connections < 100; ++connections) {
    const Config any = config_of(R"({"max_data_requests": 16384, "max_waiting_requests": 16384,
                                     "max_connections": )" +
                                 std::to_string(connections) + "}");
    CHECK(any.max_data_requests > 0);
    CHECK(any.max_waiting_requests > 0);
    CHECK(any.max_data_requests + any.max_waiting_requests < any.max_connections);
  }
}

TEST_CASE("the schema and the parser have the same options") {
  const nlohmann::json schema = nlohmann::json::parse(kConfigSchema);
  nlohmann::json all = nlohmann::json::object();
  for (const auto& [name, rule] : schema["properties"].items()) {
    if (rule["type"] != "integer") {
      all[name] = rule["default"];
      CHECK_THROWS_AS(config_of(nlohmann::json({{name, 1}}).dump()), sdk::Error);
      continue;
    }
    all[name] = rule["minimum"];
    for (const int64_t past :
         {rule["minimum"].get<int64_t>() - 1, rule["maximum"].get<int64_t>() + 1}) {
      CAPTURE(name);
      CHECK_THROWS_AS(config_of(nlohmann::json({{name, past}}).dump()), sdk::Error);
    }
  }
  CHECK_NOTHROW(config_of(all.dump()));
  all["another"] = 1;
  CHECK_THROWS_AS(config_of(all.dump()), sdk::Error);
}

TEST_CASE("listen addresses") {
  CHECK(net::parse_listen_address("127.0.0.1:8081").port == 8081);
  CHECK(net::parse_listen_address("[::1]:0").host == "::1");
  CHECK(net::parse_listen_address(":80").host == "0.0.0.0");
  CHECK(net::parse_listen_address("host.example:1").host == "host.example");
  for (const char* bad : {"", "host", "host:", "host:65536", "::1:80", "host:-1"}) {
    CHECK_THROWS_AS(net::parse_listen_address(bad), sdk::Error);
  }
}

}  // namespace kvstore::http::params_test
