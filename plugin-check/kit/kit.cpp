#include "kit/kit.hpp"

#include <atomic>
#include <cstdio>
#include <cstring>
#include <ctime>
#include <mutex>

#include <dirent.h>
#include <unistd.h>

#include "kit/findings.hpp"

namespace kvstore::check {
namespace {

thread_local std::vector<std::string> steps;

struct Findings {
  std::mutex mutex;
  std::vector<Figure> figures;
  std::string complaint;
  bool fatal_allowed = false;
  bool host_bug_allowed = false;
  std::atomic<bool> unwinding = true;
  std::mutex exit_mutex;  // lets only the first failure report
  std::function<void(const std::string&)> report_and_exit;
};

// Never destroyed, because a plugin's threads may still run while the process exits.
Findings& findings() {
  static auto* const all = new Findings;
  return *all;
}

void host_log(const kvs_host*, int32_t level, const char*, uint32_t, const char* msg,
              size_t len) noexcept {
  if (level < KVS_LEVEL_WARN) return;
  const std::string line(msg, len);
  std::fprintf(stderr, "log: %s\n", line.c_str());
  if (level == KVS_LEVEL_HOST_BUG) note_host_bug(line);
}

uint64_t host_now_ns(const kvs_host*) noexcept {
  timespec t{};
  clock_gettime(CLOCK_BOOTTIME, &t);
  return static_cast<uint64_t>(t.tv_sec) * 1000000000u + static_cast<uint64_t>(t.tv_nsec);
}

uint64_t host_random(const kvs_host*) noexcept {
  static std::atomic<uint64_t> state{0x9E3779B97F4A7C15u};
  uint64_t z = state.fetch_add(0x9E3779B97F4A7C15u);
  z = (z ^ (z >> 30)) * 0xBF58476D1CE4E5B9u;
  z = (z ^ (z >> 27)) * 0x94D049BB133111EBu;
  return z ^ (z >> 31);
}

void host_fatal(const kvs_host*, kvs_status why, const char* msg) noexcept {
  const std::string message = status_name(why) + ": " + (msg == nullptr ? "" : msg);
  std::fprintf(stderr, "fatal: %s\n", message.c_str());
  note_fatal(message);
}

kvs_host host_table = {
    .struct_size = sizeof(kvs_host),
    .abi_major = KVS_ABI_MAJOR,
    .abi_minor = KVS_ABI_MINOR,
    .ctx = nullptr,
    .name = "kvstore-plugin-check",
    .version = KVS_CHECK_VERSION,
    .log = host_log,
    .log_enabled = [](const kvs_host*, int32_t level) noexcept -> int32_t {
      return level >= KVS_LEVEL_WARN;
    },
    .now_ns = host_now_ns,
    .random_u64 = host_random,
    .fatal = host_fatal,
    .get_extension = [](const kvs_host*, const char*) noexcept -> const void* { return nullptr; },
};

// Returns the numbered entries of a directory in /proc.
std::vector<std::string> proc_entries(const char* path) {
  std::vector<std::string> names;
  DIR* dir = ::opendir(path);
  KIT_REQUIRE(dir != nullptr, std::string("cannot read ") + path);
  while (const dirent* entry = ::readdir(dir)) {
    if (entry->d_name[0] != '.') names.emplace_back(entry->d_name);
  }
  ::closedir(dir);
  return names;
}

std::string escaped(std::string_view bytes) {
  std::string out;
  for (const char c : bytes) {
    const auto byte = static_cast<unsigned char>(c);
    if (byte >= ' ' && byte < 0x7F && c != '"' && c != '\\') {
      out += c;
    } else {
      out += {'\\', 'x', "0123456789ABCDEF"[byte >> 4], "0123456789ABCDEF"[byte & 15]};
    }
  }
  return out;
}

}  // namespace

Resources Resources::now() {
  Resources found;
  found.threads = proc_entries("/proc/self/task").size();
  for (const std::string& fd : proc_entries("/proc/self/fd")) {
    char target[256];
    const ssize_t n = ::readlink(("/proc/self/fd/" + fd).c_str(), target, sizeof target);
    // The descriptor that listed the directory is closed by now.
    if (n > 0) found.descriptors.insert(fd + " (" + std::string(target, target + n) + ")");
  }
  return found;
}

void fail(const std::string& what) {
  std::string message;
  for (const std::string& step : steps) message += step + ": ";
  if (!findings().unwinding && findings().report_and_exit) {
    std::lock_guard lock(findings().exit_mutex);
    findings().report_and_exit(message + what);
  }
  throw Failure(message + what);
}

void fail_without_unwinding() {
  findings().unwinding = false;
}

void on_immediate_failure(std::function<void(const std::string&)> report_and_exit) {
  findings().report_and_exit = std::move(report_and_exit);
}

void skip(const std::string& reason) {
  throw Skip{reason};
}

Step::Step(std::string what) {
  steps.push_back(std::move(what));
}

Step::~Step() {
  steps.pop_back();
}

std::string status_name(kvs_status status) {
#define KVS_NAME(name) \
  { KVS_E_##name, #name }
  static constexpr std::pair<kvs_status, const char*> kNames[] = {{KVS_OK, "OK"},
                                                                  KVS_NAME(INVALID),
                                                                  KVS_NAME(UNSUPPORTED),
                                                                  KVS_NAME(INCOMPATIBLE),
                                                                  KVS_NAME(UNAUTHENTICATED),
                                                                  KVS_NAME(DENIED),
                                                                  KVS_NAME(NOT_FOUND),
                                                                  KVS_NAME(END),
                                                                  KVS_NAME(COMPACTED),
                                                                  KVS_NAME(CONFLICT),
                                                                  KVS_NAME(NOT_LEADER),
                                                                  KVS_NAME(BUSY),
                                                                  KVS_NAME(TIMEOUT),
                                                                  KVS_NAME(UNREACHABLE),
                                                                  KVS_NAME(INDETERMINATE),
                                                                  KVS_NAME(CANCELLED),
                                                                  KVS_NAME(CLOSED),
                                                                  KVS_NAME(NO_MEMORY),
                                                                  KVS_NAME(NO_SPACE),
                                                                  KVS_NAME(IO),
                                                                  KVS_NAME(CORRUPT),
                                                                  KVS_NAME(INTERNAL)};
#undef KVS_NAME
  for (const auto& [code, name] : kNames) {
    if (code == status) return name;
  }
  return "the unknown status " + std::to_string(status);
}

void expect_status(std::string_view call, kvs_status found, kvs_status expected,
                   std::string_view detail) {
  if (found == expected) return;
  fail(std::string(call) + " returned " + status_name(found) +
       (detail.empty() ? "" : " (" + std::string(detail) + ")") + ", expected " +
       status_name(expected));
}

std::string message_of(const kvs_error& err) {
  return {err.message, ::strnlen(err.message, sizeof err.message)};
}

void expect_valid_error(const kvs_error& err, kvs_status status) {
  const std::string message = message_of(err);
  expect_equal<size_t>("kvs_error.struct_size after the call", err.struct_size, sizeof err);
  KIT_REQUIRE(message.size() < sizeof err.message, "kvs_error.message is not NUL-terminated");
  KIT_REQUIRE(message.find('\n') == std::string::npos,
              "kvs_error.message has a line break: " + show(message));
  KIT_REQUIRE(err.code == status || (err.code == KVS_OK && message.empty()),
              "kvs_error.code is " + status_name(err.code) + ", but the call returned " +
                  status_name(status));
}

std::string show(std::string_view bytes) {
  constexpr size_t kEndBytes = 16;
  if (bytes.size() <= 3 * kEndBytes) return '"' + escaped(bytes) + '"';
  return '"' + escaped(bytes.substr(0, kEndBytes)) + "\"...\"" +
         escaped(bytes.substr(bytes.size() - kEndBytes)) + "\" (" + show(bytes.size()) + " bytes)";
}

std::string show(const kvs_log_id& id) {
  return "{term " + show(id.term) + ", index " + show(id.index) + "}";
}

const kvs_host* test_host() {
  return &host_table;
}

void figure(const std::string& name, double value, const std::string& unit) {
  std::lock_guard lock(findings().mutex);
  findings().figures.push_back({name, value, unit});
}

std::vector<Figure> figures() {
  std::lock_guard lock(findings().mutex);
  return findings().figures;
}

void allow_fatal() {
  std::lock_guard lock(findings().mutex);
  findings().fatal_allowed = true;
}

void allow_host_bug() {
  std::lock_guard lock(findings().mutex);
  findings().host_bug_allowed = true;
}

void note_fatal(const std::string& message) {
  Findings& all = findings();
  std::lock_guard lock(all.mutex);
  if (all.fatal_allowed || !all.complaint.empty()) return;
  all.complaint = "the plugin called kvs_host.fatal, which stops a node: " + message;
}

void note_host_bug(const std::string& message) {
  Findings& all = findings();
  std::lock_guard lock(all.mutex);
  if (all.host_bug_allowed || !all.complaint.empty()) return;
  all.complaint = "the plugin logged a correct call at KVS_LEVEL_HOST_BUG: " + message;
}

std::string host_complaint() {
  std::lock_guard lock(findings().mutex);
  return findings().complaint;
}

}  // namespace kvstore::check
