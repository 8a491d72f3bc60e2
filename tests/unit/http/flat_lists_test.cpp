// Goal: parse_flat_lists() accepts only valid JSON, reads the right values, and locates errors.
// Method: change, insert and remove each byte of a document, and compare with nlohmann's parser.
#include "text/flat_lists.hpp"

#include <regex>

#include <kvstore/sdk/text/json.hpp>

#include <doctest/doctest.h>
#include <nlohmann/json.hpp>

namespace kvstore::http::flat_lists_test {
namespace {

using nlohmann::json;

void check_fields(FlatObject object, const json& expected) {
  for (const auto& [name, value] : expected.items()) {
    if (value.is_string()) {
      CHECK(object.take_string(name) == value.get<std::string>());
    } else if (value.is_boolean()) {
      CHECK(object.take_boolean(name) == value.get<bool>());
    } else if (value.is_number_unsigned()) {
      CHECK(object.take_unsigned(name) == value.get<uint64_t>());
    } else {
      CHECK_THROWS_AS(object.take_unsigned(name), ApiError);
    }
  }
  CHECK_NOTHROW(object.reject_rest("this test"));
}

// Returns the error message, or an empty string if the body is accepted.
std::string compare_parsers(const std::string& body) {
  CAPTURE(body);
  std::vector<FlatObject> objects;
  try {
    parse_flat_lists(body, {{"l", 9, [&](FlatObject o) { objects.push_back(std::move(o)); }}});
  } catch (const ApiError& e) {
    const std::string message = e.what();
    // nlohmann takes a NUL for the end of the text.
    const bool is_json = json::accept(body) && body.find('\0') == body.npos;
    if (message.starts_with("the body is not valid JSON")) CHECK(!is_json);
    return message;
  }
  // nlohmann refuses a number above the range of a double, which no field accepts.
  const json document = json::parse(body, nullptr, false);
  if (document.is_discarded() && std::regex_search(body, std::regex(R"(\de\d{3})"))) return "";
  const json expected = document.value("l", json::array());
  REQUIRE(objects.size() == expected.size());
  for (size_t i = 0; i < objects.size(); ++i) check_fields(objects[i], expected[i]);
  return "";
}

}  // namespace

TEST_CASE("flat lists are read as nlohmann reads them") {
  const std::string body =
      "\xEF\xBB\xBF"
      R"( {"l": [{"a":"plain", "\u0062":"\"é\ud83d\ude00\\", "":""}, {},)"
      R"({"t":true,"f":false,"n":null,"z":0,"m":18446744073709551615,"x":-1.5e30}]})";
  REQUIRE(compare_parsers(body) == "");
  const std::string bytes = std::string("\"\\{}[],: \t\r\n\f019-+.eu\x1F\x7F\x80\xFF") + '\0';
  for (size_t i = 0; i <= body.size(); ++i) {
    compare_parsers(body.substr(0, i));
    compare_parsers(std::string(body).erase(i, 1));
    for (const char c : bytes) {
      compare_parsers(std::string(body).insert(i, 1, c));
      compare_parsers(std::string(body).replace(i, 1, 1, c));
    }
  }
}

TEST_CASE("a syntax error in flat lists reports its position") {
  const std::string at = "the body is not valid JSON in UTF-8 (at byte ";
  CHECK(compare_parsers("{") == at + "2): incomplete JSON");
  CHECK(compare_parsers(R"({"l":[{},]})") == at + "10): syntax error");
  CHECK(compare_parsers(R"({"l":[{"a":"\x"}]})") == at + "14): syntax error");
  CHECK(compare_parsers("{} {}") == at + "4): text after its end");
}

}  // namespace kvstore::http::flat_lists_test
