// The report of a run, as text on stdout and as JSON.  plugin-check/README.md describes both.
#pragma once

#include <string>
#include <vector>

#include "runner/pool.hpp"

namespace kvstore::check {

// "MUST", "SHOULD" or "PERF".
const char* level_name(Level level);

// Prints each line of `text` with an indent.
void print_indented(std::FILE* to, const std::string& text);

class Report {
 public:
  // `cases` gives the order of the summary and of the JSON document.
  Report(const Arguments& a, const std::vector<Case>& cases);

  // Each records an outcome and prints it.
  void add_load(const Outcome& outcome);
  void add_case(const Case& c, const Outcome& outcome);

  void print_summary() const;
  int exit_status() const;
  Json to_json() const;

 private:
  struct Row {
    Case what;
    Outcome outcome;  // its result is empty until the case has run
  };

  size_t count(Level level, const std::string& result) const;
  const char* verdict(const Row& row) const;
  std::string repeat_command(const Case& c) const;

  const Arguments& a_;
  Outcome load_;
  std::vector<Row> rows_;
};

}  // namespace kvstore::check
