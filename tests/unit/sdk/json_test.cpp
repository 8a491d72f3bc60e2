// Goal: parse_json() accepts a document up to its limits, and none beyond them.
// Method: documents on each side of each limit, with brackets and commas in strings.
#include <kvstore/sdk/text/json.hpp>

#include <doctest/doctest.h>
#include <nlohmann/json.hpp>

namespace kvstore::sdk::json_test {

TEST_CASE("the depth and the size of JSON are limited") {
  const auto accepts = [](std::string_view text) {
    return !parse_json<nlohmann::json>(text, {.depth_max = 2, .elements_max = 4}).is_discarded();
  };
  for (const char* text : {"1", "[[1]]", "[1,2,3,4]", R"(["[[[,,,\"[[[", "\\"])"})
    CHECK(accepts(text));
  for (const char* text : {"", "[", "[[[]]]", R"({"\\":[{}]})", "[1,2,3,4,5]", "[][[[]]]"})
    CHECK(!accepts(text));
}

}  // namespace kvstore::sdk::json_test
