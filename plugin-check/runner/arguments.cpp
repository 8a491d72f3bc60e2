#include "runner/arguments.hpp"

#include <algorithm>
#include <iostream>
#include <random>

#include <kvstore/sdk/text/ascii.hpp>

#include <CLI/CLI.hpp>
#include <sched.h>

#include "base/commit.hpp"
#include "kit/kit.hpp"

namespace kvstore::check {
namespace {

constexpr const char* kAbout =
    "Checks that a kvstore plugin keeps the contract of its interface.\n"
    "Each case runs in a new process and a new directory.\n";

constexpr const char* kFooter = R"(Levels:
  MUST    A header in kvstore/abi requires it.
  SHOULD  It is recommended. A failure is a warning, unless --strict is given.
  PERF    The case reports figures. It never asserts a time.

Exit status:
  0  Every MUST case passed or was skipped.
  1  A MUST case failed. With --strict: any case failed.
  2  Nothing was checked: the arguments are invalid, or the plugin cannot be loaded.

Examples:
  kvstore-plugin-check log ./my-log.so
  kvstore-plugin-check state ./my-state.so --config '{"cache_bytes": 65536}' --include '^iter-'
  kvstore-plugin-check transport --list)";

unsigned core_count() {
  cpu_set_t cores;
  if (sched_getaffinity(0, sizeof cores, &cores) != 0) return 1;
  return static_cast<unsigned>(CPU_COUNT(&cores));
}

// Accepts a decimal number in least..most.  Removes leading zeros, which mean octal to CLI11.
CLI::Validator whole_number(uint64_t least, uint64_t most) {
  const auto check = [=](std::string& text) -> std::string {
    const auto n = sdk::parse_number<uint64_t>(text);
    if (n && *n >= least && *n <= most) {
      text = std::to_string(*n);
      return "";
    }
    return "invalid value '" + text + "': use a number from " + std::to_string(least) + " to " +
           std::to_string(most);
  };
  return CLI::Validator(check, "");
}

void declare(CLI::App& app, Arguments& a) {
  std::string group;
  const auto option = [&](const char* name, auto& value, const char* type, const char* help) {
    return app.add_option(name, value, help)->type_name(type)->group(group);
  };
  const auto flag = [&](const char* name, bool& value, const char* help) {
    return app.add_flag(name, value, help)->group(group);
  };
  app.add_option("KIND", a.kind, "The interface to check: log, state, transport or api")
      ->type_name("");
  app.add_option("PLUGIN", a.plugin, "The plugin's .so file; --list needs none")->type_name("");

  group = "The plugin";
  option("--config", a.config, "JSON", "Its \"options\" object (default: {})");
  flag("--memory", a.memory, "It keeps no data in files: omit the cases that need them");
  flag("--before-upgrade", a.before_upgrade, "Check a state's current format, not its next_format");

  group = "Cases";
  flag("--list", a.list, "Print the name, level and sentence of each selected case");
  option("--include", a.include, "RE", "Only cases whose name matches (as for grep -E)");
  option("--exclude", a.exclude, "RE", "No cases whose name matches");
  option("--case", a.cases, "NAME", "Only this case; may be repeated")->allow_extra_args(false);

  group = "Running";
  flag("--strict", a.strict, "Also fail if a SHOULD or PERF case fails");
  option("--seed", a.seed, "N", "Seed of the random cases (default: random)")
      ->transform(whole_number(0, UINT64_MAX));
  option("--jobs", a.jobs, "N", "Cases to run at once (default: the number of cores)")
      ->transform(whole_number(1, 1024));
  option("--timeout", a.timeout_s, "SECONDS", "Time limit of each case (default: 120)")
      ->transform(whole_number(1, 86400));
  option("--json", a.json, "FILE", "Also write the report to this file, as JSON");
  option("--dir", a.dir, "DIR", "Create the directories of the cases in this one");
  flag("--keep-dirs", a.keep_dirs, "Do not remove the directories of the cases");
  flag("--in-process", a.in_process, "Run one --case in this process, for a debugger");

  group = "Shell commands for KIND api. They get $HOST, $PORT, $KEY and $VALUE";
  option("--put-command", a.put_command, "CMD", "Stores $VALUE under $KEY; exits with 0 if it did");
  option("--get-command", a.get_command, "CMD", "Prints the value of $KEY");
  option("--watch-command", a.watch_command, "CMD", "Prints the next value of $KEY");

  group = "";  // hidden
  option("--child", a.child, "NAME", "");
}

// Returns what is wrong with the combination of arguments, or "".
std::string conflict(const Arguments& a) {
  const std::string kinds[] = {"log", "state", "transport", "api"};
  if (std::count(std::begin(kinds), std::end(kinds), a.kind) == 0) {
    return (a.kind.empty() ? "KIND is missing" : "invalid KIND '" + a.kind + "'") +
           ": the first argument is log, state, transport or api";
  }
  if (a.plugin.empty() && !a.list) return "PLUGIN is missing: name the plugin's .so file";
  if (a.memory && a.kind != "log" && a.kind != "state") return "--memory needs KIND log or state";
  if (a.before_upgrade && a.kind != "state") return "--before-upgrade needs KIND state";
  if (!(a.put_command + a.get_command + a.watch_command).empty() && a.kind != "api") {
    return "--put-command, --get-command and --watch-command need KIND api";
  }
  if (a.in_process && a.cases.size() != 1) return "--in-process needs exactly one --case";
  if (a.in_process && !a.json.empty()) return "--in-process writes no report: remove --json";
  return "";
}

}  // namespace

std::vector<std::string> Arguments::subject() const {
  std::vector<std::string> words = {kind, plugin};
  if (config != "{}") words.insert(words.end(), {"--config", config});
  if (memory) words.emplace_back("--memory");
  if (before_upgrade) words.emplace_back("--before-upgrade");
  if (!put_command.empty()) words.insert(words.end(), {"--put-command", put_command});
  if (!get_command.empty()) words.insert(words.end(), {"--get-command", get_command});
  if (!watch_command.empty()) words.insert(words.end(), {"--watch-command", watch_command});
  return words;
}

std::optional<int> parse_arguments(int argc, char** argv, Arguments* out) {
  out->program = argv[0];
  out->seed = std::random_device()() % 1'000'000;
  out->jobs = core_count();
  out->timeout_s = 120 * kSanitizerOverhead;
  CLI::App app(kAbout, "kvstore-plugin-check");
  app.footer(kFooter);
  app.set_version_flag("--version", with_commit("kvstore-plugin-check " KVS_CHECK_VERSION ", ABI " +
                                                show(KVS_ABI_MAJOR) + "." + show(KVS_ABI_MINOR)));
  declare(app, *out);
  std::string problem;
  try {
    app.parse(argc, argv);
    problem = conflict(*out);
  } catch (const CLI::Success& e) {
    return app.exit(e);
  } catch (const CLI::ParseError& e) {
    problem = e.what();
  }
  if (problem.empty()) return std::nullopt;
  std::cerr << "kvstore-plugin-check: " << problem << "\nRun it with --help for the usage.\n";
  return kExitNotChecked;
}

}  // namespace kvstore::check
