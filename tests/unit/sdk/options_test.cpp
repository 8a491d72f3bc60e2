// Goal: sdk::Options refuses bad options by name, and a long refusal fits into a kvs_error.
// Method: reads options as a plugin does, inside guard().
#include <kvstore/sdk/options.hpp>

#include <doctest/doctest.h>

namespace kvstore::sdk::options_test {
namespace {

// Returns the message with which a plugin that has no options refuses these.
std::string refusal(const std::string& json) {
  kvs_error err = make_error();
  CHECK(guard(&err, [&] { Options(slice(json)).reject_unknown(); }) == KVS_E_INVALID);
  CHECK(err.code == KVS_E_INVALID);
  return err.message;
}

TEST_CASE("an unknown option is refused by name") {
  CHECK(refusal(R"({"colour": 1})") == "/colour: is not an option of this plugin");
}

TEST_CASE("options that are not an object are refused") {
  for (const char* json : {"[1, 2]", "{\"a\":"}) {
    CHECK(refusal(json) == "/: the options are not a JSON object");
  }
}

TEST_CASE("a schema supplies the defaults of a role, and the ranges") {
  const char* schema = R"({"properties": {
    "size": {"minimum": 1, "maximum": 9, "x-defaults": {"log": 2, "state": 3}},
    "limit": {"minimum": 1, "maximum": 9},
    "mode": {"default": "fast"}}})";
  CHECK(Options(slice("{}"), schema, "log").number("size") == 2);
  Options defaults(slice(""), schema, "state");
  CHECK(defaults.number("size", 7) == 3);
  CHECK(defaults.number("limit", 7) == 7);
  CHECK(defaults.text("mode") == "fast");
  Options given(slice(R"({"size": 9, "limit": 10, "mode": "safe"})"), schema, "log");
  CHECK(given.number("size") == 9);
  CHECK(given.text("mode") == "safe");
  CHECK_THROWS_WITH(given.number("limit"), "/limit: must be 1..9, got 10");
}

TEST_CASE("a long refusal is cut at a character boundary") {
  const std::string start(237, 'x');  // after the slash, the next character needs bytes 238 and 239
  CHECK(refusal("{\"" + start + "\u00e9\u00e9\": 1}") == "/" + start);
}

}  // namespace
}  // namespace kvstore::sdk::options_test
