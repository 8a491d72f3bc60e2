#include "runner/report.hpp"

#include <algorithm>
#include <cmath>
#include <sstream>

namespace kvstore::check {
namespace {

constexpr Level kLevels[] = {kMust, kShould, kPerf};

std::string shell_word(const std::string& word) {
  const auto plain = [](unsigned char c) {
    return std::isalnum(c) != 0 ||
           std::string_view("_-+./:").find(static_cast<char>(c)) != std::string_view::npos;
  };
  if (!word.empty() && std::all_of(word.begin(), word.end(), plain)) return word;
  std::string quoted = "'";
  for (const char c : word) quoted += c == '\'' ? "'\\''" : std::string(1, c);
  return quoted + "'";
}

}  // namespace

const char* level_name(Level level) {
  return level == kMust ? "MUST" : level == kShould ? "SHOULD" : "PERF";
}

void print_indented(std::FILE* to, const std::string& text) {
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) std::fprintf(to, "    %s\n", line.c_str());
}

Report::Report(const Arguments& a, const std::vector<Case>& cases) : a_(a) {
  for (const Case& c : cases) rows_.push_back({c, {}});
}

void Report::add_load(const Outcome& outcome) {
  load_ = outcome;
  if (outcome.result != "pass") {
    std::fprintf(stderr, "kvstore-plugin-check: %s\n", outcome.message.c_str());
    print_indented(stderr, outcome.output);
    return;
  }
  std::printf("Checking the %s interface of %s %s with seed %s\n\n", a_.kind.c_str(),
              outcome.plugin.value("id", "").c_str(), outcome.plugin.value("version", "").c_str(),
              show(a_.seed).c_str());
}

void Report::add_case(const Case& c, const Outcome& outcome) {
  Row& row = *std::find_if(rows_.begin(), rows_.end(),
                           [&](const Row& r) { return r.what.name == c.name; });
  row.outcome = outcome;
  std::printf("%s  %-6s  %s (%.1f s)\n", verdict(row), level_name(c.level), c.name,
              outcome.seconds);
  if (outcome.result == "skip") print_indented(stdout, outcome.message);
  for (const Json& f : outcome.figures) {
    const double value = f["value"].is_number() ? f["value"].get<double>() : NAN;
    std::printf("    %s: %.*f %s\n", f.value("name", "").c_str(),
                value >= 100 || value == std::floor(value) ? 0 : 2, value,
                f.value("unit", "").c_str());
  }
  std::fflush(stdout);
}

const char* Report::verdict(const Row& row) const {
  if (row.outcome.result != "fail") return row.outcome.result == "pass" ? "PASS" : "SKIP";
  return row.what.level == kMust || a_.strict ? "FAIL" : "WARN";
}

size_t Report::count(Level level, const std::string& result) const {
  return static_cast<size_t>(std::count_if(rows_.begin(), rows_.end(), [&](const Row& row) {
    return row.what.level == level && row.outcome.result == result;
  }));
}

std::string Report::repeat_command(const Case& c) const {
  std::vector<std::string> words = a_.subject();
  if (!a_.dir.empty()) words.insert(words.end(), {"--dir", a_.dir});
  if (a_.strict) words.emplace_back("--strict");
  words.insert(words.end(), {"--case", c.name, "--seed", show(a_.seed)});
  std::string command = shell_word(a_.program);
  for (const std::string& word : words) command += " " + shell_word(word);
  return command;
}

void Report::print_summary() const {
  // The failures that matter most come last, where the reader looks first.
  for (const Level level : {kPerf, kShould, kMust}) {
    for (const Row& row : rows_) {
      if (row.what.level != level || row.outcome.result != "fail") continue;
      std::printf("\n%s  %s  %s\n  Rule:    %s\n  Problem: %s\n  Repeat:  %s\n", verdict(row),
                  level_name(level), row.what.name, row.what.sentence, row.outcome.message.c_str(),
                  repeat_command(row.what).c_str());
      if (!row.outcome.output.empty()) std::printf("  Log and stderr:\n");
      print_indented(stdout, row.outcome.output);
    }
  }
  std::printf("\n");
  for (const Level level : kLevels) {
    const size_t passed = count(level, "pass"), failed = count(level, "fail");
    const size_t skipped = count(level, "skip");
    if (passed + failed + skipped == 0) continue;
    std::printf("%-6s  %zu passed, %zu failed, %zu skipped\n", level_name(level), passed, failed,
                skipped);
  }
  if (a_.memory) std::printf("Durability was not checked, because of --memory.\n");
  std::string missing;
  if (a_.kind == "api" && count(kMust, "skip") + count(kShould, "skip") > 0) {
    if (a_.put_command.empty()) missing += "Writes were not checked: add --put-command.\n";
    if (a_.get_command.empty()) missing += "Reads were not checked: add --get-command.\n";
    if (a_.watch_command.empty())
      missing +=
          "Watches were not checked: add --watch-command, or --exclude ^watch- if the protocol has "
          "none.\n";
  }
  const bool warned = count(kShould, "fail") + count(kPerf, "fail") > 0;
  const bool failed = exit_status() != kExitPassed;
  const char* const result = failed ? "FAILED" : warned ? "passed, with warnings" : "passed";
  std::printf("%sResult: %s%s\n", missing.c_str(), result,
              failed || missing.empty() ? "" : ", but the check is incomplete");
}

int Report::exit_status() const {
  if (load_.result != "pass") return kExitNotChecked;
  for (const Level level : kLevels) {
    if (count(level, "fail") > 0 && (level == kMust || a_.strict)) return kExitFailed;
  }
  return kExitPassed;
}

Json Report::to_json() const {
  Json document = {{"format", 1},
                   {"kind", a_.kind},
                   {"plugin", load_.plugin},
                   {"seed", a_.seed},
                   {"strict", a_.strict},
                   {"passed", exit_status() == kExitPassed},
                   {"error", load_.result == "pass" ? Json() : Json(load_.message)},
                   {"summary", Json::object()},
                   {"cases", Json::array()}};
  for (const Level level : kLevels) {
    for (const char* result : {"pass", "fail", "skip"}) {
      document["summary"][level_name(level)][result] = count(level, result);
    }
  }
  for (const auto& [c, outcome] : rows_) {
    if (outcome.result.empty()) continue;
    document["cases"].push_back({{"name", c.name},
                                 {"level", level_name(c.level)},
                                 {"sentence", c.sentence},
                                 {"result", outcome.result},
                                 {"message", outcome.message},
                                 {"output", outcome.result == "fail" ? outcome.output : ""},
                                 {"figures", outcome.figures},
                                 {"seconds", std::round(outcome.seconds * 1000) / 1000},
                                 {"repeat", repeat_command(c)}});
  }
  return document;
}

}  // namespace kvstore::check
