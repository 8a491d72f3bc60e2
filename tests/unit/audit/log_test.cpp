// Goal: the audit log keeps its bounds, and reports every record that it does not write.
// Method: adds numbered lines to logs with small limits, damages their files, and reads the result.
#include <chrono>
#include <csignal>
#include <filesystem>
#include <thread>

#include <fmt/format.h>
#include <sys/resource.h>

#include "fixture.hpp"
#include "runtime/audit/record.hpp"

namespace kvstore::node::runtime::audit_test {
namespace {

namespace fs = std::filesystem;
using Priority = AuditLog::Priority;

std::string numbered(int n, const char* action = "x") {
  return fmt::format(R"(,"do":"{}","n":{})", action, n);
}

int count_of(const std::vector<Json>& lines, const char* action) {
  return static_cast<int>(
      std::ranges::count_if(lines, [&](const Json& line) { return line.at("do") == action; }));
}

template <typename Condition>
void wait_until(const Condition& condition) {
  while (!condition()) std::this_thread::sleep_for(std::chrono::milliseconds(5));
}

}  // namespace

TEST_CASE_FIXTURE(Fixture, "lines of several threads are whole, numbered and ordered by time") {
  AuditLog log(options, nullptr);
  REQUIRE(log.start().ok());
  {
    std::vector<std::jthread> threads;
    for (int t = 0; t < 4; ++t) {
      threads.emplace_back([&log] {
        for (int n = 0; n < 500; ++n) log.add(numbered(n), Priority::kNormal);
      });
    }
  }
  const std::vector<Json> lines = finish(&log, true);
  REQUIRE(lines.size() == 2000);
  for (size_t i = 1; i < lines.size(); ++i) {
    REQUIRE(lines[i]["seq"] == i + 2);
    REQUIRE(lines[i - 1]["ts"] <= lines[i]["ts"]);
  }
  CHECK(lines[0]["ts"].get<std::string>().size() == Bytes("2026-03-01T12:00:00.123Z").size());
  CHECK(lines[0]["node"] == "n1");
}

TEST_CASE_FIXTURE(Fixture, "a full buffer drops lines and reports their number") {
  options.buffer_bytes = 2000;
  AuditLog log(options, nullptr);
  for (int n = 0; n < 100; ++n) log.add(numbered(n), Priority::kNormal);
  const std::vector<Json> lines = finish(&log);
  CHECK(count_of(lines, "x") < 40);
  CHECK(lines.back()["do"] == "audit.lost");
  CHECK(lines.back()["count"] == 100 - count_of(lines, "x"));
}

TEST_CASE_FIXTURE(Fixture, "refuse: a full buffer refuses new requests and keeps accepted ones") {
  options.buffer_bytes = 2000;
  options.refuse_when_full = true;
  AuditLog log(options, nullptr);
  const kvs_call call = plain_call();
  const AuditRecord accepted(&log, "api", call, "admin.compact", "{}");
  REQUIRE(accepted.admit().ok());
  while (log.check_room().ok()) log.add(numbered(0), Priority::kNormal);
  const AuditRecord late(&log, "api", call, "cluster.add", "{}");
  CHECK(late.conclude(late.admit()).code() == Code::kBusy);
  CHECK(AuditRecord(&log, "api", call, AuditAction::kRead).admit().ok());  // it needs no line
  accepted.finish();
  CHECK(finish(&log).back()["do"] == "admin.compact");
}

TEST_CASE_FIXTURE(Fixture, "a flood of refusals displaces neither changes nor other refusals") {
  options.buffer_bytes = 20'000;
  bool has_room_for_users = true;
  SUBCASE("limited by rate") {
    options.refusal_burst_bytes = 2000;
  }
  SUBCASE("limited by the buffer") {
    has_room_for_users = false;
  }
  AuditLog log(options, nullptr);
  for (int n = 0; n < 1000; ++n) log.add(numbered(n, "flood"), Priority::kAnonymousRefusal);
  log.add(numbered(0, "user"), Priority::kUserRefusal);
  for (int n = 0; n < 100; ++n) log.add(numbered(n), Priority::kNormal);
  CHECK(log.check_room().ok());
  const std::vector<Json> lines = finish(&log);
  CHECK(count_of(lines, "x") == 100);
  CHECK(count_of(lines, "user") == (has_room_for_users ? 1 : 0));
  CHECK(lines.back()["do"] == "audit.suppressed");
  CHECK(lines.back()["anonymous"] == 1000 - count_of(lines, "flood"));
  CHECK(lines.back()["users"] == 1 - count_of(lines, "user"));
}

TEST_CASE_FIXTURE(Fixture, "the rate limit lets refusals through again") {
  options.refusal_burst_bytes = 500;
  AuditLog log(options, nullptr);
  REQUIRE(log.start().ok());
  for (int n = 0; n < 100; ++n) log.add(numbered(n, "flood"), Priority::kAnonymousRefusal);
  wait_until([&] { return read_file(options.file).find("audit.suppressed") != Bytes::npos; });
  log.add(numbered(0, "later"), Priority::kAnonymousRefusal);
  CHECK(count_of(finish(&log, true), "later") == 1);
}

TEST_CASE_FIXTURE(Fixture, "rotation keeps the newest lines in a bounded number of files") {
  options.file_bytes_max = 1000;
  options.files_max = 3;
  AuditLog log(options, nullptr);
  log.add(fmt::format(R"(,"do":"{}")", std::string(2000, 'x')), Priority::kNormal);
  for (int n = 0; n < 100; ++n) log.add(numbered(n), Priority::kNormal);
  finish(&log);
  CHECK(std::distance(fs::directory_iterator(dir.path()), {}) == 3);
  std::vector<uint64_t> numbers;
  for (const char* suffix : {".2", ".1", ""}) {
    CHECK(fs::file_size(options.file + suffix) <= 1000);
    CHECK(fs::status(options.file + suffix).permissions() == fs::perms(0600));
    for (const Json& line : read_lines(options.file + suffix)) numbers.push_back(line["seq"]);
  }
  CHECK(numbers.size() > 25);
  for (size_t i = 0; i < numbers.size(); ++i) CHECK(numbers[numbers.size() - 1 - i] == 103 - i);
}

TEST_CASE_FIXTURE(Fixture, "an existing file becomes private, and its torn line is ended") {
  std::ofstream(options.file) << R"({"ts":"20)";
  fs::permissions(options.file, fs::perms(0644));
  AuditLog log(options, nullptr);
  REQUIRE(log.start().ok());
  CHECK(read_file(options.file).starts_with("{\"ts\":\"20\n{\"ts\":"));
  CHECK(fs::status(options.file).permissions() == fs::perms(0600));
}

TEST_CASE_FIXTURE(Fixture, "the log does not start on a file that is shared or special") {
  AuditLog first(options, nullptr);
  REQUIRE(first.start().ok());
  CHECK(AuditLog(options, nullptr).start().message().find("is in use") != Bytes::npos);
  options.file = "/dev/null";
  CHECK(AuditLog(options, nullptr).start().message().find("not a regular") != Bytes::npos);
}

TEST_CASE_FIXTURE(Fixture, "a write that fails in the middle of a line loses and repeats nothing") {
  AuditLog log(options, nullptr);
  REQUIRE(log.start().ok());
  rlimit before{};
  REQUIRE(getrlimit(RLIMIT_FSIZE, &before) == 0);
  const rlimit small{1000, before.rlim_max};
  const auto handler = std::signal(SIGXFSZ, SIG_IGN);
  REQUIRE(setrlimit(RLIMIT_FSIZE, &small) == 0);
  for (int n = 0; n < 100; ++n) log.add(numbered(n), Priority::kNormal);
  wait_until([&] { return !log.check_room().ok(); });
  REQUIRE(setrlimit(RLIMIT_FSIZE, &before) == 0);
  log.reopen();
  wait_until([&] { return log.check_room().ok(); });
  const std::vector<Json> lines = finish(&log, true);
  std::signal(SIGXFSZ, handler);
  REQUIRE(lines.size() == 100);
  for (size_t n = 0; n < lines.size(); ++n) CHECK(lines[n]["n"] == n);
}

TEST_CASE_FIXTURE(Fixture, "a file that was deleted is created again") {
  AuditLog log(options, nullptr);
  REQUIRE(log.start().ok());
  fs::remove(options.file);
  wait_until([&] { return fs::exists(options.file); });
  log.add(numbered(0), Priority::kNormal);
  CHECK(finish(&log, true).size() == 1);
}

}  // namespace kvstore::node::runtime::audit_test
