// Goal: the incremental parser of PUT bodies accepts what a JSON parser accepts, with the same
// meaning, and nothing else, however the body is split.
// Method: a list of documents, valid and not, checked by both parsers; each fed whole and byte by
// byte; and mutations of a valid one.
#include "text/put_body.hpp"

#include <random>

#include <kvstore/sdk/text/base64.hpp>

#include <doctest/doctest.h>
#include <nlohmann/json.hpp>

#include "api_error.hpp"

namespace kvstore::http::put_body_test {
using nlohmann::json;

namespace {

struct Outcome {
  bool ok = false;
  bool has_key = false;
  std::string key, value;
  bool operator==(const Outcome&) const = default;
};

Outcome parse(std::string_view text, size_t step) {
  PutBodyParser parser(64);
  Outcome outcome;
  try {
    for (; text.size() > step; text.remove_prefix(step))
      parser.feed(text.substr(0, step), false, &outcome.value);
    parser.feed(text, true, &outcome.value);
  } catch (const ApiError&) {
    return {};
  }
  outcome.ok = true;
  outcome.has_key = parser.key().has_value();
  outcome.key = parser.key().value_or("");
  return outcome;
}

// The expected outcome, computed with a full JSON parser.
Outcome expected(const std::string& text) {
  bool duplicate = false;
  std::vector<std::string> seen;
  const json document = json::parse(
      text,
      [&](int depth, json::parse_event_t event, json& value) {
        if (event == json::parse_event_t::key && depth == 1) {
          for (const std::string& name : seen) duplicate |= name == value.get<std::string>();
          seen.push_back(value);
        }
        return true;
      },
      false);
  if (!document.is_object() || duplicate) return {};
  if (document.count("value") + document.count("text") != 1) return {};
  Outcome outcome;
  for (const auto& [name, field] : document.items()) {
    if ((name != "key" && name != "value" && name != "text") || !field.is_string()) return {};
  }
  outcome.has_key = document.count("key") != 0;
  if (outcome.has_key) outcome.key = document["key"];
  if (outcome.key.size() > 64) return {};
  if (document.count("text") != 0) {
    outcome.value = document["text"];
    outcome.ok = true;
    return outcome;
  }
  sdk::Base64Decoder decoder;
  if (!decoder.feed(document["value"].get<std::string>(), &outcome.value) || !decoder.finish()) {
    return {};
  }
  outcome.ok = true;
  return outcome;
}

void check_parse(const std::string& text) {
  CAPTURE(text);
  const Outcome whole = parse(text, text.size() + 1);
  CHECK(whole == expected(text));
  CHECK(parse(text, 1) == whole);
  CHECK(parse(text, 3) == whole);
}

}  // namespace

TEST_CASE("documents") {
  for (const char* text : {
           R"({"value":""})",
           R"({"key":"mykey","value":"SGVsbG8sIFdvcmxkIQ=="})",
           "\n { \"value\" :\t\"YQ==\" , \"key\" : \"k\" }\r\n ",
           R"({"value":"\u0059Q=="})",
           R"({"value":"Y\/\/v"})",
           R"({"key":"\u00e9\ud83d\ude00\"\\\/\b\f\n\r\t","value":""})",
           R"({"k\u0065y":"a","v\u0061lue":"YQ=="})",
           "{\"key\":\"\xC3\xA9\",\"value\":\"\"}",
           "\xEF\xBB\xBF{\"text\":\"one\"}",
           "\xEF\xBB{\"text\":\"one\"}",
           " \xEF\xBB\xBF{\"text\":\"one\"}",
           "",
           " ",
           "{}",
           "{",
           "}",
           "[]",
           "\"value\"",
           "null",
           R"({"value"})",
           R"({"value":})",
           R"({"value":"YQ=="} x)",
           R"({"value":"YQ=="}{})",
           R"({"value":"YQ==",})",
           R"({,"value":"YQ=="})",
           R"({"value" "YQ=="})",
           R"({"value":"YQ==" "key":"k"})",
           R"({'value':'YQ=='})",
           R"({value:"YQ=="})",
           R"({"value":5})",
           R"({"value":null})",
           R"({"value":["YQ=="]})",
           R"({"value":"YQ==","other":1})",
           R"({"Value":"YQ=="})",
           R"({"key":"k"})",
           R"({"key":5,"value":""})",
           R"({"value":"YQ==","value":"YQ=="})",
           R"({"key":"a","key":"a","value":""})",
           R"({"value":"YQ"})",
           R"({"value":"Y Q=="})",
           R"({"value":"YQ==\n"})",
           R"({"value":"\x"})",
           R"({"value":"\u00"})",
           R"({"value":"\ud83d\ude00"})",
           R"({"key":"\ud83d","value":""})",
           R"({"key":"\ude00","value":""})",
           R"({"key":"\ud83dx","value":""})",
           R"({"key":"\ud83d\n","value":""})",
           R"({"key":"\ud83d\ud83d","value":""})",
           "{\"key\":\"\xff\",\"value\":\"\"}",
           "{\"key\":\"a\nb\",\"value\":\"\"}",
           "{\"value\":\"YQ=",
           R"({"text":""})",
           R"({"key":"k","text":"plain \u00e9\ud83d\ude00\"\\\/\n text"})",
           R"({"text":"a","value":"YQ=="})",
           R"({"value":"YQ==","text":"a"})",
           R"({"text":"\ud83d"})",
           R"({"text":5})",
           "{\"text\":\"\xC3\xA9 \xF0\x9F\x98\x80\"}",
           "{\"text\":\"\xC3\"}",
           "{\"text\":\"\xC3\\n\"}",
           "{\"text\":\"\xE0\x80\x80\"}",
           "{\"text\":\"\xED\xA0\x80\"}",
           "{\"text\":\"\xF4\x90\x80\x80\"}",
           "{\"text\":\"a\nb\"}",
       }) {
    check_parse(text);
  }
}

TEST_CASE("bounds: a long key and a long field name") {
  check_parse("{\"key\":\"" + std::string(64, 'k') + "\",\"value\":\"\"}");
  check_parse("{\"key\":\"" + std::string(65, 'k') + "\",\"value\":\"\"}");
  check_parse("{\"" + std::string(1000, 'n') + "\":\"\",\"value\":\"\"}");
}

TEST_CASE("a character may be split anywhere before a long string") {
  for (const std::string character :
       {"\xC3\xA9", "\xF0\x9F\x98\x80", "\\u20ac", "\\ud83d\\ude00"}) {
    for (size_t cut = 1; cut < character.size(); ++cut) {
      const std::string start = R"({"text":")",
                        text = start + character + std::string(100'000, 'a') + "\"}";
      PutBodyParser parser(64);
      std::string value;
      parser.feed(text.substr(0, start.size() + cut), false, &value);
      parser.feed(text.substr(start.size() + cut), true, &value);
      CHECK((value == expected(text).value));
    }
  }
  std::string mixed;
  for (int i = 0; i < 50'000; ++i)
    mixed += i % 7 == 0 ? "\\u20ac" : i % 3 == 0 ? "\xC3\xA9" : "\xF0\x9F\x98\x80";
  const std::string text = R"({"text":")" + mixed + "\"}";
  for (const size_t step : {text.size(), size_t{16'381}, size_t{65'536}})
    CHECK((parse(text, step) == expected(text)));
}

void check_mutations(const std::string& valid) {
  std::mt19937 random(7);
  const std::string bytes = "{}[]\":,\\u0aZ= \n\x80\x01/+";
  check_parse(valid);
  for (int i = 0; i < 20'000; ++i) {
    std::string text = valid;
    for (uint32_t n = 1 + random() % 2; n > 0; --n) {
      const size_t at = random() % text.size();
      switch (random() % 3) {
        case 0:
          text[at] = bytes[random() % bytes.size()];
          break;
        case 1:
          text.erase(at, 1);
          break;
        default:
          text.insert(at, 1, bytes[random() % bytes.size()]);
          break;
      }
    }
    check_parse(text);
  }
}

TEST_CASE("mutations of valid documents") {
  check_mutations(R"({"key": "my\u006bey", "value": "SGVsbG8s\/IFdvcmxkIQ=="})");
  check_mutations("{\"text\": \"plain\\u006b \xC3\xA9 \xF0\x9F\x98\x80\"}");
}

TEST_CASE("errors name the problem and the position") {
  const auto error_of = [](std::string_view text) {
    std::string value;
    try {
      PutBodyParser(64).feed(text, true, &value);
    } catch (const ApiError& error) {
      return std::string(error.what());
    }
    return std::string();
  };
  CHECK(error_of(R"({"ttl": 5})").find("unknown field \"ttl\"") == 0);
  CHECK(error_of(R"({"value": "a*"})") ==
        "value: not valid base64: use the field \"text\" for plain text");
  for (const char* document : {R"({"colour": "red"})", "[1, 2]", "5", "{}", R"({"value": {}})"}) {
    CHECK(error_of(document).find("application/octet-stream") != std::string::npos);
  }
  CHECK(error_of(R"({"value": 5})").find("value: must be a string") == 0);
  CHECK(error_of("{}").find("value: missing") == 0);
  CHECK(error_of(R"({"text" 1})").find("not valid JSON in UTF-8 (at byte 9)") != std::string::npos);
  CHECK(error_of("").find("the body is empty") == 0);
}

}  // namespace kvstore::http::put_body_test
