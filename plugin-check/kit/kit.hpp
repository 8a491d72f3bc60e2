// The framework of kvstore-plugin-check: cases, their context, and checks that throw.
//
// Each case runs in a process and a directory of its own, with the plugin already loaded.  It
// passes by returning.  It fails on a failed check, a crash, the time limit, output on stdout, a
// call of kvs_host.fatal, or a log line at KVS_LEVEL_HOST_BUG.  The runner then kills the case's
// process group, so a case need not clean up after a failure.
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <stdexcept>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

#include <kvstore/abi/api.h>
#include <kvstore/abi/log.h>
#include <kvstore/abi/plugin.h>
#include <kvstore/abi/state.h>
#include <kvstore/abi/transport.h>

namespace kvstore::check {

// A sanitizer makes programs several times slower.  Time limits are multiplied by
// kSanitizerOverhead, and the rounds of long cases are divided by kRoundsDivisor.
#ifdef KVS_CHECK_SANITIZED
inline constexpr int kSanitizerOverhead = 6;
inline constexpr int kRoundsDivisor = 10;
#else
inline constexpr int kSanitizerOverhead = 1;
inline constexpr int kRoundsDivisor = 1;
#endif

// ---- cases

enum Level {
  kMust,    // a header requires it
  kShould,  // recommended: a failure is a warning, unless --strict is given
  kPerf     // reports figures; never asserts a time
};

// Bits that say when a case applies: one or more kinds of plugin, and optionally kOnDisk.
enum : uint32_t {
  kLog = 1,
  kState = 2,
  kTransport = 4,
  kApi = 8,
  kStorage = kLog | kState,
  kAnyKind = kStorage | kTransport | kApi,
  kOnDisk = 16  // skipped with --memory
};

// The plugin under test, loaded by the server's loader.
struct Plugin {
  std::string path;  // absolute
  const kvs_plugin_manifest* manifest = nullptr;
  // Only the table of the kind under test is set.
  const kvs_log_api* log = nullptr;
  const kvs_state_api* state = nullptr;
  const kvs_transport_api* transport = nullptr;
  const kvs_api_api* api = nullptr;
  bool upgrades = true;  // each state gets upgrade(); false with --before-upgrade
};

// The threads and file descriptors of this process.
struct Resources {
  size_t threads = 0;
  std::set<std::string> descriptors;  // "7 (/path/of/file)"

  static Resources now();
};

// The environment of one case.
struct Context {
  uint32_t kind = 0;  // kLog, kState, kTransport or kApi
  Plugin plugin;
  std::string dir;     // absolute; exists and is empty
  std::string config;  // --config with the schema's defaults added, as the server passes it
  uint64_t seed = 1;
  bool persists = true;                                 // false with --memory
  std::string put_command, get_command, watch_command;  // for kApi; empty if not given

  std::string sub(const std::string& name) const { return dir + "/" + name; }

  // Returns the command line that runs the named Child with this plugin and configuration.
  std::function<std::vector<std::string>(const std::string& child, const std::string& child_dir,
                                         uint64_t child_seed)>
      child_command;
  // Checks options against the plugin's config_schema, as the server does.  Returns the refusal,
  // or "".
  std::function<std::string(const std::string& options)> schema_refusal;
  // Calls the plugin's unload() now.  Otherwise the runner calls it after the case.
  std::function<void()> unload;
  // Sets the end of the message for a crash or a timeout, and returns the previous one.  The
  // default is "during the case".
  std::function<std::string(const std::string& phase)> set_phase;
  Resources before_load;
};

struct Case {
  const char* name;      // kebab-case, stable
  const char* sentence;  // what the plugin has to do
  Level level;
  uint32_t applies;  // for example kLog | kOnDisk
  void (*run)(Context& context);
};

// A function that a case runs in another process, for example to kill it.  It may use stdout.
struct Child {
  const char* name;
  void (*run)(Context& context);
};

// How a generic case wants an instance to be opened.
struct Trial {
  const kvs_host* host = nullptr;
  std::string config;
  kvs_error* err = nullptr;  // for open(); may be null
  // Copies an options struct to memory that the case has prepared, and may change its struct_size.
  std::function<const void*(const void* options, size_t bytes)> relocate;

  // Returns the pointer to pass to open().
  template <typename Options>
  const Options* place(const Options& options) const {
    return relocate ? static_cast<const Options*>(relocate(&options, sizeof options)) : &options;
  }
};

// Opens a new instance as `trial` says, and returns the status of open().  If that is OK, it first
// does a little ordinary work with the instance and closes it.  Called many times in one case.
using UseOnce = kvs_status (*)(Context& context, const Trial& trial);

// Everything that the program can run.  main.cpp calls one function per folder to fill it.
struct Suite {
  std::vector<Case> cases;
  std::vector<Child> children;

  void add(std::initializer_list<Case> more) { cases.insert(cases.end(), more); }
};

// ---- ending a case

// A contract violation.
class Failure : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

// Fails the case.  The reader cannot see this source: say what was called, expected and found.
// It throws Failure, so threads other than the case's own should catch it and pass it on.
[[noreturn]] void fail(const std::string& what);

// From now on, fail() reports and ends the process at once, on any thread.  For cases in which the
// plugin's threads call into objects on the stack.
void fail_without_unwinding();

// Ends the case without a verdict, because it cannot test this plugin.
[[noreturn]] void skip(const std::string& reason);

// Reports a measurement, such as figure("synced appends", 812.4, "per second").  [any-thread]
void figure(const std::string& name, double value, const std::string& unit);

// While this object exists, failures on its thread start with `what`, such as "after a reopen".
class Step {
 public:
  explicit Step(std::string what);
  Step(const Step&) = delete;
  Step& operator=(const Step&) = delete;
  ~Step();
};

// ---- checks

// `message` is evaluated only on failure.
#define KIT_REQUIRE(condition, message) ((condition) ? (void)0 : ::kvstore::check::fail(message))

// "OK", "BUSY" ...
std::string status_name(kvs_status status);

// Fails with "CALL returned IO (DETAIL), expected OK".  `detail` is the plugin's error message.
void expect_status(std::string_view call, kvs_status found, kvs_status expected,
                   std::string_view detail = {});
inline void expect_ok(std::string_view call, kvs_status found, std::string_view detail = {}) {
  expect_status(call, found, KVS_OK, detail);
}

// Returns the message, even if the plugin did not terminate it.
std::string message_of(const kvs_error& err);
// Checks what a call that returned `status` wrote to its kvs_error.  It may have written nothing.
void expect_valid_error(const kvs_error& err, kvs_status status);

// Calls function(args..., &err), and requires the status `expected`.
template <typename Function, typename... Args>
void expect_call(std::string_view call, kvs_status expected, Function function, Args... args) {
  kvs_error err{};
  err.struct_size = sizeof err;
  const kvs_status status = function(args..., &err);
  if (status != expected) expect_status(call, status, expected, message_of(err));
}

// Returns bytes in quotes, with escapes.  Long ones are shortened, and their length is added.
std::string show(std::string_view bytes);
std::string show(const kvs_log_id& id);  // "{term 2, index 7}"
template <typename Number>
std::enable_if_t<std::is_arithmetic_v<Number>, std::string> show(Number number) {
  return std::to_string(number);
}

// Fails with "WHAT is FOUND, expected EXPECTED".
template <typename T>
void expect_equal(std::string_view what, const T& found, const std::type_identity_t<T>& expected) {
  if (found == expected) return;
  fail(std::string(what) + " is " + show(found) + ", expected " + show(expected));
}

inline uint32_t flag_if(bool on, uint32_t flag) {
  return on ? flag : 0;
}

// ---- the test host

// The host for open().  It has no extensions.  Lines at WARN and above go to stderr, which the
// report shows if the case fails.  [any-thread]
const kvs_host* test_host();

// From now on, kvs_host.fatal does not fail this case.  For cases that inject faults.
void allow_fatal();
// From now on, a line at KVS_LEVEL_HOST_BUG does not fail this case.  For cases that make invalid
// calls.
void allow_host_bug();

}  // namespace kvstore::check

inline bool operator==(const kvs_log_id& a, const kvs_log_id& b) {
  return a.term == b.term && a.index == b.index;
}
