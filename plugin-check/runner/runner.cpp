#include "runner/runner.hpp"

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <fstream>

#include <regex.h>
#include <unistd.h>

#include "runner/report.hpp"

namespace kvstore::check {
namespace {

// Removes the cases whose names match `pattern`, or those whose names do not.
void filter(const char* option, const std::string& pattern, bool keep_matches,
            std::vector<Case>* cases) {
  if (pattern.empty()) return;
  if (pattern.size() > 1024)  // regcomp() recurses
    throw std::runtime_error(std::string(option) + " has more than 1024 bytes");
  regex_t regex;
  if (const int error = ::regcomp(&regex, pattern.c_str(), REG_EXTENDED | REG_NOSUB)) {
    char reason[128];
    ::regerror(error, &regex, reason, sizeof reason);
    throw std::runtime_error(std::string(option) + ": invalid regular expression '" + pattern +
                             "': " + reason + "; use the syntax of grep -E");
  }
  std::erase_if(*cases, [&](const Case& c) {
    return (::regexec(&regex, c.name, 0, nullptr, 0) == 0) != keep_matches;
  });
  ::regfree(&regex);
  if (cases->empty()) {
    throw std::runtime_error(std::string(option) + " '" + pattern +
                             "' leaves no case; --list shows their names");
  }
}

std::vector<Case> select_cases(const Arguments& a, const Suite& suite) {
  std::vector<Case> cases = suite.cases;
  std::erase_if(cases, [&](const Case& c) {
    return (c.applies & kind_bit(a.kind)) == 0 || (a.memory && (c.applies & kOnDisk) != 0);
  });
  if (cases.empty()) throw std::runtime_error("this program has no cases for KIND " + a.kind);
  for (const std::string& name : a.cases) {
    if (std::any_of(cases.begin(), cases.end(), [&](const Case& c) { return name == c.name; })) {
      continue;
    }
    throw std::runtime_error("--case: KIND " + a.kind + (a.memory ? " with --memory" : "") +
                             " has no case '" + name + "'; --list shows their names");
  }
  std::erase_if(cases, [&](const Case& c) {
    return !a.cases.empty() && std::count(a.cases.begin(), a.cases.end(), c.name) == 0;
  });
  filter("--include", a.include, true, &cases);
  filter("--exclude", a.exclude, false, &cases);
  std::stable_partition(cases.begin(), cases.end(), [](const Case& c) { return c.level != kPerf; });
  return cases;
}

void print_list(const std::vector<Case>& cases) {
  int width = 0;
  for (const Case& c : cases) width = std::max(width, static_cast<int>(std::strlen(c.name)));
  for (const Case& c : cases) {
    std::printf("%-*s  %-6s  %s\n", width, c.name, level_name(c.level), c.sentence);
  }
}

// The cases simulate power cuts, so a file system in memory is enough, and is much faster.
// Measurements need a real one.
std::string scratch_parent(const Arguments& a, bool for_measurements) {
  constexpr uintmax_t kBytesPerJob = 512u << 20;
  if (!a.dir.empty()) return a.dir;
  if (const char* chosen = std::getenv("TMPDIR"); chosen != nullptr && *chosen != '\0') {
    return chosen;
  }
  std::error_code error;
  const uintmax_t available = std::filesystem::space("/dev/shm", error).available;
  const bool usable = !error && available / kBytesPerJob >= a.jobs && !::access("/dev/shm", W_OK);
  return usable && !for_measurements ? "/dev/shm" : "/tmp";
}

// Runs either the PERF cases, one at a time, or all the others.
void run_group(const Arguments& a, std::vector<Case> cases, bool perf, Report* report) {
  std::erase_if(cases, [&](const Case& c) { return (c.level == kPerf) != perf; });
  if (cases.empty()) return;
  const Scratch root(scratch_parent(a, perf), a.keep_dirs);
  run_cases(a, root.path(), cases, perf ? 1 : a.jobs,
            [&](const Case& c, const Outcome& outcome) { report->add_case(c, outcome); });
  if (a.keep_dirs) std::printf("The directories are kept in %s\n", root.path().c_str());
}

void write_json(const std::string& path, const std::string& text) {
  std::ofstream file(path);
  if (!(file << text << std::flush)) {
    throw std::runtime_error("--json: cannot write " + path + ": " + std::strerror(errno));
  }
}

// Fails early if the report cannot be written, and removes an older one.
void prepare_json(const std::string& path) {
  if (path.starts_with('-'))
    throw std::runtime_error("--json needs a file name, not '" + path + "'");
  const auto is_file = [&] {
    return std::filesystem::is_regular_file(std::filesystem::symlink_status(path));
  };
  if (is_file() && std::filesystem::file_size(path) > 0 && std::ifstream(path).peek() != '{') {
    throw std::runtime_error("--json: " + path + " exists and is not a report; name another file");
  }
  write_json(path, "");
  if (is_file()) std::filesystem::remove(path);
}

int check_plugin(const Arguments& a, const std::vector<Case>& cases) {
  if (!a.json.empty()) prepare_json(a.json);
  Report report(a, cases);
  {
    const Scratch root(scratch_parent(a, false), false);
    run_cases(a, root.path(), {{"load", "", kMust, kAnyKind, nullptr}}, 1,
              [&](const Case&, const Outcome& outcome) { report.add_load(outcome); });
  }
  if (report.exit_status() != kExitNotChecked) {
    run_group(a, cases, false, &report);
    run_group(a, cases, true, &report);
    report.print_summary();
  }
  if (!a.json.empty()) {
    write_json(a.json, report.to_json().dump(2, ' ', false, Json::error_handler_t::replace) + "\n");
  }
  return report.exit_status();
}

// Runs a function in this process.  Prints the reason of a failure or a skip.
int run_here(const Arguments& a, const std::string& dir, void (*function)(Context&)) {
  int status = kExitPassed;
  work(a, dir, function, [&](const Json& event) {
    const std::string result = event.value("result", "pass");
    if (result == "fail") status = kExitFailed;
    if (result == "pass") return;
    std::fprintf(stderr, "%s: %s\n", result.c_str(), event.value("message", "").c_str());
  });
  return status;
}

int run_child(const Arguments& a, const Suite& suite) {
  for (const Child& child : suite.children) {
    if (a.child == child.name) return run_here(a, a.dir, child.run);
  }
  throw std::runtime_error("there is no child '" + a.child + "'");
}

int dispatch(const Arguments& a, const Suite& suite) {
  if (!Json::parse(a.config, nullptr, /*allow_exceptions=*/false).is_object()) {
    throw std::runtime_error("--config: '" + a.config +
                             R"(' is not a JSON object; use a value such as '{"name": 1}')");
  }
  if (!a.child.empty()) return run_child(a, suite);
  const std::vector<Case> cases = select_cases(a, suite);
  if (a.list) {
    print_list(cases);
    return kExitPassed;
  }
  if (!a.in_process) return check_plugin(a, cases);
  const Scratch dir(scratch_parent(a, false), a.keep_dirs);
  if (a.keep_dirs) std::printf("The directory is kept in %s\n", dir.path().c_str());
  return run_here(a, dir.path(), cases.front().run);
}

}  // namespace

int run(int argc, char** argv, const Suite& suite) {
  Arguments a;
  if (const std::optional<int> status = parse_arguments(argc, argv, &a)) return *status;
  try {
    return dispatch(a, suite);
  } catch (const Interrupted& interrupted) {
    std::fprintf(stderr, "kvstore-plugin-check: stopped by signal %d\n", interrupted.signal);
    return 128 + interrupted.signal;
  } catch (const std::exception& e) {
    std::fprintf(stderr, "kvstore-plugin-check: %s\n", e.what());
    return kExitNotChecked;
  }
}

}  // namespace kvstore::check
