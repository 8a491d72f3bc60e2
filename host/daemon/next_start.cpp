#include "host/daemon/next_start.hpp"

#include <array>
#include <bit>
#include <chrono>
#include <filesystem>
#include <sstream>

#include <sys/auxv.h>

#include "base/log.hpp"
#include "host/child_program.hpp"
#include "host/daemon/start_check.hpp"

namespace kvstore::host {
namespace {

// A check may call a key management service, so it is frequent only while it fails.
constexpr std::chrono::seconds kInterval{300}, kRetryInterval{10};
// The commands of three keys may each take 10 s.
constexpr std::chrono::seconds kCheckTimeout{35};

std::vector<std::string> check_command(std::vector<std::string> arguments) {
  // The path as it was given to exec, because an upgrade may replace a link in it.
  std::error_code ignored;
  arguments.front() =
      std::filesystem::absolute(std::bit_cast<const char*>(::getauxval(AT_EXECFN)), ignored);
  arguments.insert(arguments.begin() + 1, "--check-config");
  return arguments;
}

}  // namespace

NextStart::NextStart(std::vector<std::string> arguments, const KeySources& keys,
                     const kvs_metrics* metrics, std::function<Status()> check_changes)
    : words_(check_command(std::move(arguments))),
      variables_(keys.erased_variables()),
      check_changes_(std::move(check_changes)),
      fails_(metrics, KVS_METRIC_GAUGE, "kvstore_next_start_fails",
             "1 if the node could not start again with its current files.", "") {
  problem_.store(std::make_shared<const std::string>());
  fails_.set(0);
  thread_ = std::jthread(std::bind_front(&NextStart::check_periodically, this));
}

std::string NextStart::find_problem(const std::stop_token& stop) const {
  std::vector<char*> variables;
  for (const Secret& one : variables_) variables.push_back(const_cast<char*>(one.view().data()));
  std::array<char, 16 << 10> buffer{};
  std::span<char> output = buffer;
  const Status status =
      ChildProgram{words_, kCheckTimeout, STDERR_FILENO, variables, stop}.run(&output);
  if (status.ok()) {
    const Status changes = check_changes_();
    return changes.ok() ? "" : kStartWillFail + changes.message();
  }
  // The error is the last line, after the warnings.  It begins with the name of the program.
  std::string error = status.message();
  std::istringstream lines({output.begin(), output.end()});
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with("kvstore-")) error = line.substr(line.find(' ') + 1);
  }
  // A pipe cannot be read twice, but the next start gets a new one.
  for (const char* pipe : {"/dev/fd/", "/dev/stdin", "/proc/self/fd/"}) {
    if (error.find(pipe) != std::string::npos) return "";
  }
  return error.starts_with(kStartWillFail) ? error : kStartWillFail + error;
}

void NextStart::check(const std::stop_token& stop) {
  const std::lock_guard lock(mutex_);
  const std::string found = find_problem(stop);
  if (stop.stop_requested() || found == problem()) return;
  if (found.empty()) {
    KVS_LOG(kInfo, "config", "the node can start again");
  } else {
    KVS_LOG(kError, "config", "do not stop this node: {}", found);
  }
  problem_.store(std::make_shared<const std::string>(found));
  fails_.set(found.empty() ? 0 : 1);
  changed_.notify_one();
}

void NextStart::check_periodically(const std::stop_token& stop) {
  while (!stop.stop_requested()) {
    const bool fails = !problem().empty();
    std::unique_lock lock(mutex_);
    const bool has_changed = changed_.wait_for(lock, stop, fails ? kRetryInterval : kInterval,
                                               [&] { return fails == problem().empty(); });
    lock.unlock();
    if (!has_changed && !stop.stop_requested()) check(stop);
  }
}

}  // namespace kvstore::host
