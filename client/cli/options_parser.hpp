// Parser definitions shared by the options*.cpp files.
#pragma once

#include <string>

#include <CLI/CLI.hpp>

#include "options.hpp"

namespace kvstore::cli {

inline constexpr const char* kProgram = "kvstore-client";

// The numeric options of `bench`, kept as text until convert_bench() validates them.
struct BenchTexts {
  std::string connections = "16", rate = "0", duration = "10s", warmup = "1s", count = "0";
  std::string keys = "10000", distribution = "uniform", theta = "0.99", value_bytes = "256";
  std::string mix = "get=100", list_limit = "100", seed = "1", max_errors = "1";
  std::string batch = "1";
  CLI::Option* duration_option = nullptr;
};

// Raw parser output, before validation and conversion.
struct Parsed {
  Options options;
  std::string servers = "http://127.0.0.1:8081";
  std::string protocol = "http";
  std::string format = "table";
  std::string timeout = "5s";
  std::string consistency = "linearizable";
  std::string max_staleness;
  std::string shell;
  std::string ttl;   // of put, lease grant and lock; empty: none
  std::string wait;  // of lock; empty: no limit
  BenchTexts bench;
  CLI::Option* value_option = nullptr;
  CLI::Option* delete_key_option = nullptr;
  CLI::Option* delete_prefix_option = nullptr;
  CLI::Option* revision_option = nullptr;
};

CLI::App& add_command(CLI::App& parent, Parsed& parsed, Command command, const std::string& name,
                      const std::string& description);

// Returns an error unless `text` is all digits.  CLI11 would parse "-1" as a very large number.
std::string check_whole_number(const std::string& text);

void add_consistency(CLI::App& app, Parsed& parsed);

// --ttl and --lease of put; the commands of `lease`, and `lock`.
void add_lifetime(CLI::App& app, Parsed& parsed);
void add_lease_commands(CLI::App& app, Parsed& parsed);
void add_lock_command(CLI::App& app, Parsed& parsed);
// Returns the usage error, or "" on success.
std::string convert_lease(Parsed& parsed);

void add_snapshot_commands(CLI::App& app, Parsed& parsed);
// Returns the usage error, or "" on success.
std::string check_snapshot(const Options& options);

void add_bench_command(CLI::App& app, Parsed& parsed);
// Returns the usage error, or "" on success.
std::string convert_bench(Parsed& parsed);

// Returns the "bash" or "zsh" completion script for everything that `app` defines.
std::string completion_script(const CLI::App& app, const std::string& shell);

}  // namespace kvstore::cli
