// An audit log in a temporary directory.
#pragma once

#include <fstream>
#include <string>
#include <vector>

#include <kvstore/abi/api.h>

#include <doctest/doctest.h>
#include <nlohmann/json.hpp>

#include "runtime/audit/log.hpp"
#include "support/temp_dir.hpp"

namespace kvstore::node::runtime::audit_test {

using Json = nlohmann::json;

inline std::string read_file(const std::string& path) {
  std::ifstream in(path, std::ios::binary);
  return {std::istreambuf_iterator<char>(in), {}};
}

// Throws if a line is not JSON.
inline std::vector<Json> read_lines(const std::string& path) {
  std::vector<Json> lines;
  std::ifstream in(path, std::ios::binary);
  for (std::string line; std::getline(in, line);) lines.push_back(Json::parse(line));
  return lines;
}

inline kvs_call plain_call() {
  kvs_call call{};
  call.struct_size = sizeof call;
  return call;
}

struct Fixture {
  test::TempDir dir{"audit"};
  AuditOptions options{.file = dir.path() + "/audit.log", .node = "n1"};

  // Ends the log, and returns its lines without audit.start and audit.stop.  Tests that fill the
  // buffer leave it to this function to start the log.
  std::vector<Json> finish(AuditLog* log, bool is_started = false) const {
    if (!is_started) REQUIRE(log->start().ok());
    log->stop();
    std::vector<Json> lines = read_lines(options.file);
    std::erase_if(lines, [](const Json& line) {
      return line.at("do") == "audit.start" || line.at("do") == "audit.stop";
    });
    return lines;
  }
};

}  // namespace kvstore::node::runtime::audit_test
