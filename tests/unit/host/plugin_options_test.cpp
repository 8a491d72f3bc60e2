// Goal: options of plugins are shown with their defaults, and limits that consume descriptors fit
// the process's limit of open files.
// Method: small schemas; the options afterwards are compared as a whole.
#include "host/plugin_options.hpp"

#include <doctest/doctest.h>
#include <nlohmann/json.hpp>

namespace kvstore::plugin_options_test {
using host::PluginOptions;
using Json = nlohmann::json;

namespace {

const char* const kStorage = R"({"type": "object", "properties": {
  "files": {"type": "integer", "minimum": 64, "default": 1000, "x-descriptors": 2},
  "cache": {"type": "integer", "x-defaults": {"log": 8, "state": 64}}, "other": {}}})";
const char* const kApi = R"({"type": "object", "properties": {
  "connections": {"type": "integer", "minimum": 8, "default": 2000, "x-descriptors": 1},
  "watches": {"type": "integer", "minimum": 1, "maximum": 9000, "x-descriptors": 1}}})";

struct Fixture {
  std::string log = "{}", state = R"({"cache": 7})", api = R"({"watches": 2000})";
  std::vector<PluginOptions> all = {{"log", kStorage, &log, false},
                                    {"state", kStorage, &state, false},
                                    {"web", kApi, &api, true}};
  uint64_t value(const std::string& options, const char* key) {
    return Json::parse(options).value(key, uint64_t{0});
  }
};

}  // namespace

TEST_CASE_FIXTURE(Fixture, "defaults fill in missing options") {
  host::add_defaults(all);
  CHECK(Json::parse(log) == Json::parse(R"({"files": 1000, "cache": 8})"));
  CHECK(Json::parse(state) == Json::parse(R"({"files": 1000, "cache": 7})"));
  CHECK(Json::parse(api) == Json::parse(R"({"connections": 2000, "watches": 2000})"));
}

TEST_CASE_FIXTURE(Fixture, "a sufficient limit lowers nothing") {
  CHECK(host::fit_descriptors(8'128, all).value().empty());
  CHECK(log == "{}");
  CHECK(host::fit_descriptors(~uint64_t{0}, all).value().empty());
}

TEST_CASE_FIXTURE(Fixture, "a low limit is divided between storage and clients") {
  const std::string warning = host::fit_descriptors(1'128, all).value();
  CHECK(value(log, "files") == 125);
  CHECK(value(state, "files") == 125);
  CHECK(value(api, "connections") == 250);
  CHECK(value(api, "watches") == 250);
  CHECK(warning ==
        "the open file limit is 1128, too low for the configuration: raise it with ulimit -n or "
        "systemd's LimitNOFILE to 8128; files of log: 125 instead of 1000; files of state: 125 "
        "instead of 1000; connections of web: 250 instead of 2000; watches of web: 250 instead of "
        "2000");
}

TEST_CASE_FIXTURE(Fixture, "descriptors that one side does not need go to the other") {
  api = R"({"connections": 100, "watches": 100})";
  REQUIRE(host::fit_descriptors(2'328, all));
  CHECK(value(log, "files") == 500);
  CHECK(value(api, "connections") == 100);
}

TEST_CASE_FIXTURE(Fixture, "a limit below the minimum values is refused") {
  const Status status = host::fit_descriptors(300, all).status();
  CHECK(status.code() == Code::kInvalid);
  CHECK(status.message().find("the open file limit is 300, but at least 393 are needed") == 0);
  CHECK(host::fit_descriptors(393, all));
}

}  // namespace kvstore::plugin_options_test
