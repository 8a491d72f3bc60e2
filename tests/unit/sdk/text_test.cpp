// Goal: durations, sizes, secrets and addresses are read as people write them, or refused.
// Method: tables of inputs and results.  docs/reference/input-formats.md describes the forms.
#include <kvstore/sdk/text/duration.hpp>
#include <kvstore/sdk/text/host_port.hpp>
#include <kvstore/sdk/text/secret.hpp>
#include <kvstore/sdk/text/size.hpp>

#include <doctest/doctest.h>

namespace kvstore::sdk::text_test {
namespace {

template <typename Parse>
void check_table(Parse parse, std::initializer_list<std::pair<std::string, uint64_t>> good,
                 std::initializer_list<std::string> bad) {
  for (const auto& row : good) CHECK_MESSAGE(parse(row.first) == row.second, row.first);
  for (const std::string& text : bad) CHECK_MESSAGE(!parse(text), text);
}

TEST_CASE("text: durations") {
  const auto parse = [](std::string_view text) { return parse_duration_ms(text, UINT64_MAX); };
  check_table(parse,
              {{"010", 10'000},
               {"7d", 604'800'000},
               {"1w", 604'800'000},
               {"1h30m", 5'400'000},
               {"1h30m0s", 5'400'000},
               {"1 h 30 min", 5'400'000},
               {"1.5hours", 5'400'000},
               {"5min", 300'000},
               {"1s500ms", 1500},
               {"18446744073709551615ms", UINT64_MAX}},
              {"1h30", "30m1h", "1m1m", "1M", "1y", "h", "1h m", "1 2s", " 1s", "1s ", "1h-5m",
               "1,5s", "0x10", "18446744073709552s", "1s18446744073709551615ms"});
  CHECK(parse_duration_ms("23h60m") == kDurationMaxMs);
  CHECK(!parse_duration_ms("1d1ms"));
}

TEST_CASE("text: sizes") {
  check_table([](std::string_view text) { return parse_size_bytes(text); },
              {{"010", 10},
               {"512 B", 512},
               {"1GiB", 1 << 30},
               {"1gib", 1 << 30},
               {"1Gi", 1 << 30},
               {"1GB", 1'000'000'000},
               {"1KB", 1000},
               {"1.5 MiB", 3 << 19},
               {"18446744073709551615", UINT64_MAX}},
              {"", "GiB", "1G", "1k", "-1", "1.000", "1,000", "1e9", "1 ", "1GiB1", "16777216TiB",
               "18446744073709551616"});
  CHECK(!parse_size_bytes("1.001kB", 1000));
}

TEST_CASE("text: secrets") {
  std::string error;
  for (const char* text :
       {"a b ", "a b \n", "a b \r\n\r\n", "\n\r\na b \nnote", "\uFEFFa b \r\n"}) {
    CHECK(parse_secret(text, &error) == "a b ");
  }
  for (const char* text : {"", "\r\n\n", "\uFEFF\n"}) {
    CHECK(!parse_secret(text, &error));
    CHECK(error == "is empty");
  }
  CHECK(!parse_secret("\xFF\xFEp", &error));
  CHECK(error == "is UTF-16: save it as UTF-8");
}

TEST_CASE("text: addresses") {
  CHECK(split_addresses(" a:1, b:2,\n c:3,, ") == std::vector<std::string>{"a:1", "b:2", "c:3"});
  std::string error;
  CHECK(!parse_host_port("http://a:1", &error));
  CHECK(error.starts_with("remove http://"));
}

}  // namespace
}  // namespace kvstore::sdk::text_test
