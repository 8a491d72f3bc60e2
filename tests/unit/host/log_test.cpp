// Goal: log lines are one logfmt line each whatever they hold, at the levels asked for. No thread
// waits for the reader of the log, and lines that it misses are counted.
// Method: stderr is redirected into a file or a pipe while the log writes.
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <memory>
#include <string>
#include <thread>

#include <doctest/doctest.h>
#include <sys/stat.h>
#include <unistd.h>

#include "host/log_output.hpp"
#include "support/temp_dir.hpp"

namespace kvstore::log_test {
using host::parse_log_levels;

namespace {

// Returns the stderr output of `fn`.
template <typename Fn>
std::string stderr_of(Fn fn) {
  std::fflush(stderr);
  std::FILE* file = std::tmpfile();
  REQUIRE(file != nullptr);
  int saved = dup(2);
  dup2(fileno(file), 2);
  fn();
  std::fflush(stderr);
  dup2(saved, 2);
  close(saved);
  std::string text(4096, '\0');
  std::rewind(file);
  text.resize(std::fread(text.data(), 1, text.size(), file));
  std::fclose(file);
  return text;
}

std::string read_file(const std::string& path) {
  std::ifstream in(path);
  return {std::istreambuf_iterator<char>(in), {}};
}

}  // namespace

TEST_CASE("levels: a default and modules") {
  host::LogLevels levels = parse_log_levels("warn,raft=trace,apply=off").value();
  CHECK(levels.of("node") == LogLevel::kWarn);
  CHECK(levels.of("raft") == LogLevel::kTrace);
  CHECK(levels.of("apply") == LogLevel::kOff);
  CHECK(parse_log_levels("raft=debug").value().of("node") == LogLevel::kInfo);
  for (const char* bad : {"", "loud", "info,", "info,raft", "=info", "raft=", "info;raft=debug"}) {
    CAPTURE(bad);
    CHECK(parse_log_levels(bad).status().code() == Code::kInvalid);
  }
  CHECK(parse_log_levels("info,raft=loud").status().message().find("\"raft=loud\"") == 0);
}

TEST_CASE("a line has all its fields and stays one line") {
  std::string text = stderr_of([] {
    host::LogOutput log(parse_log_levels("info").value(), "node 1");
    log.write(LogLevel::kWarn, "raft", "a \"quoted\"\nline\\ with \x01");
  });
  INFO(text);
  REQUIRE(text.size() > 27);
  CHECK(text.starts_with("ts=2"));
  CHECK(text[27] == ' ');
  CHECK(text.substr(28) ==
        "level=warn module=raft node=\"node 1\" msg=\"a \\\"quoted\\\"\\nline\\\\ with \\x01\"\n");
}

TEST_CASE("an unread log blocks no thread, and dropped lines are counted") {
  int ends[2];
  REQUIRE(pipe(ends) == 0);
  const int saved = dup(2);
  dup2(ends[1], 2);
  auto log = std::make_unique<host::LogOutput>(parse_log_levels("info").value(), "n");
  dup2(saved, 2);
  close(saved);
  close(ends[1]);
  const uint64_t dropped_before = host::log_lines_dropped();
  const std::string line(1000, 'x');
  // Write more than the pipe, the log thread's batch and the queue can hold.
  for (size_t bytes = 0; bytes < 3 * host::kLogBytesMax; bytes += line.size()) {
    log->write(LogLevel::kInfo, "m", line);
  }
  const uint64_t dropped = host::log_lines_dropped() - dropped_before;
  CHECK(dropped > 0);
  std::string text;
  std::thread reader([&] {
    std::string buffer(65536, '\0');
    for (ssize_t n; (n = read(ends[0], buffer.data(), buffer.size())) > 0;) {
      text.append(buffer, 0, static_cast<size_t>(n));
    }
  });
  log->flush();
  log->write(LogLevel::kInfo, "m", "the last line");
  log.reset();
  reader.join();
  close(ends[0]);
  CHECK(text.find("msg=\"" + std::to_string(dropped) + " log lines were dropped") != text.npos);
  CHECK(text.ends_with("msg=\"the last line\"\n"));
}

TEST_CASE("lines dropped for lack of space are counted and reported later") {
  const test::TempDir dir("log");
  const std::string path = dir.path() + "/node.log";
  host::LogOutput log(parse_log_levels("info").value(), "n");
  REQUIRE(log.open("/dev/full").ok());
  for (int i = 0; i < 3; ++i) log.write(LogLevel::kInfo, "m", "lost");
  log.flush();
  REQUIRE(log.open(path).ok());
  log.write(LogLevel::kInfo, "m", "kept");
  log.flush();
  const std::string text = read_file(path);
  CHECK(text.find("msg=\"3 log lines were dropped") != text.npos);
  CHECK(text.ends_with("msg=\"kept\"\n"));
  CHECK(text.find("lost") == text.npos);
}

TEST_CASE("a log file is private, and is recreated when it is renamed") {
  const test::TempDir dir("log");
  const std::string path = dir.path() + "/node.log";
  host::LogOutput log(parse_log_levels("info").value(), "n");
  const mode_t before = umask(0);
  REQUIRE(log.open(path).ok());
  umask(before);
  log.write(LogLevel::kInfo, "m", "first");
  log.flush();
  CHECK((std::filesystem::status(path).permissions() & std::filesystem::perms::mask) ==
        std::filesystem::perms(0600));
  std::filesystem::rename(path, path + ".1");
  while (!std::filesystem::exists(path)) {
    log.write(LogLevel::kInfo, "m", "next");
    log.flush();
  }
  CHECK(read_file(path + ".1").find("first") != std::string::npos);
  CHECK(read_file(path).ends_with("msg=\"next\"\n"));
  Status status = log.open(dir.path() + "/no/such/directory");
  CHECK(status.message().find("/no/such/directory cannot be opened") != std::string::npos);
}

TEST_CASE("levels are checked per module") {
  host::LogOutput log(parse_log_levels("info,raft=debug,noisy=off").value(), "n");
  CHECK(log.enabled(LogLevel::kDebug, "raft"));
  CHECK(!log.enabled(LogLevel::kTrace, "raft"));
  CHECK(!log.enabled(LogLevel::kDebug, "node"));
  CHECK(log.enabled(LogLevel::kInfo, "node"));
  CHECK(!log.enabled(LogLevel::kError, "noisy"));
}

TEST_CASE("logfmt values are quoted when they must be") {
  CHECK(host::logfmt_value("plain-1.2:3") == "plain-1.2:3");
  CHECK(host::logfmt_value("") == "\"\"");
  CHECK(host::logfmt_value("a b") == "\"a b\"");
  CHECK(host::logfmt_value("a=b") == "\"a=b\"");
  CHECK(host::logfmt_value("Grüße") == "Grüße");
  CHECK(host::logfmt_value("\xc2\x9b\xe2\x80\xae\xff") == R"("\xc2\x9b\xe2\x80\xae\xff")");
}

}  // namespace kvstore::log_test
