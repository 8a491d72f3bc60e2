#include "api/client.hpp"

#include <algorithm>
#include <atomic>
#include <csignal>
#include <cstring>
#include <fstream>
#include <sstream>
#include <vector>

#include <kvstore/sdk/file.hpp>

#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/spawn.hpp"
#include "kit/wait.hpp"

namespace kvstore::check::api {
namespace {

// Runs the command in $1.  A background shell kills the process group when descriptor 3 is closed.
constexpr const char* kGuardScript =
    R"({ trap '' TSTP; read -r _ <&3; kill -KILL 0; } & exec /bin/sh -c "$1" 3<&-)";

std::string flag_of(Command command) {
  return command == kPut ? "--put-command" : command == kGet ? "--get-command" : "--watch-command";
}

const std::string& text_of(const Context& c, Command command) {
  return command == kPut ? c.put_command : command == kGet ? c.get_command : c.watch_command;
}

std::string next_files(const Context& context) {
  static std::atomic<int> count{0};
  return context.sub("client-" + std::to_string(++count));
}

std::string contents_of(const std::string& path) {
  std::ostringstream text;
  text << std::ifstream(path, std::ios::binary).rdbuf();
  return text.str();
}

// Returns the start of a file as one quoted line.
std::string excerpt_of(const std::string& path) {
  std::string text = contents_of(path).substr(0, 300);
  std::replace_if(
      text.begin(), text.end(), [](char byte) { return byte < ' ' || byte > '~'; }, ' ');
  return '"' + text.substr(0, text.find_last_not_of(' ') + 1) + '"';
}

// Starts a program with the guard's descriptor, and with no descriptor of the plugin.
pid_t spawn(const std::vector<std::string>& words, const std::string& files, int guard_fd) {
  const int create = O_WRONLY | O_CREAT | O_TRUNC;
  const sdk::Fd out = sdk::Fd::open(files + ".out", create, 0600);
  const sdk::Fd err = sdk::Fd::open(files + ".err", create, 0600);
  const pid_t pid = Spawn{words, {Spawn::kNull, out.get(), err.get(), guard_fd}}.start();
  KIT_REQUIRE(pid > 0, "cannot run " + words[0] + ": " + std::strerror(errno));
  return pid;
}

}  // namespace

void require_commands(const Context& context, uint32_t commands) {
  std::string missing;
  for (const Command command : {kPut, kGet, kWatch}) {
    if ((commands & command) == 0 || !text_of(context, command).empty()) continue;
    missing += (missing.empty() ? "" : " and ") + flag_of(command);
  }
  if (!missing.empty()) skip("needs " + missing);
}

Client::Client(const Context& context, Command command, const std::string& address,
               const std::string& key, const std::string& value)
    : command_(command), files_(next_files(context)) {
  int guard[2];
  KIT_REQUIRE(::pipe2(guard, O_CLOEXEC) == 0,
              std::string("cannot create a pipe: ") + std::strerror(errno));
  const size_t colon = address.rfind(':');
  pid_ = spawn({"/usr/bin/env", "HOST=" + address.substr(0, colon),
                "PORT=" + address.substr(colon + 1), "KEY=" + key, "VALUE=" + value, "/bin/sh",
                "-c", kGuardScript, "sh", text_of(context, command)},
               files_, guard[0]);
  ::close(guard[0]);
  guard_fd_ = guard[1];
}

Client::~Client() {
  ::kill(-pid_, SIGKILL);
  ::waitpid(pid_, nullptr, 0);
  ::close(guard_fd_);
}

int Client::exit_status() const {
  // WNOWAIT keeps the id of the process group reserved until the destructor has used it.
  siginfo_t info{};
  ::waitid(P_PID, static_cast<id_t>(pid_), &info, WEXITED | WNOHANG | WNOWAIT);
  if (info.si_pid == 0) return -1;
  return info.si_code == CLD_EXITED ? info.si_status : 128 + info.si_status;
}

bool Client::succeeded() const {
  if (!eventually([this] { return has_ended(); })) fail_after_wait("a response: " + describe());
  return exit_status() == 0;
}

void Client::expect_success() const {
  KIT_REQUIRE(succeeded(), "a valid request failed: " + describe());
}

std::string Client::output() const {
  return contents_of(files_ + ".out");
}

void Client::pause() const {
  ::kill(-pid_, SIGTSTP);  // unlike SIGSTOP, it leaves the guard running
}

std::string Client::describe() const {
  const int status = exit_status();
  return flag_of(command_) +
         (status < 0 ? " is still running" : " exited with status " + show(status)) + " (stdout " +
         excerpt_of(files_ + ".out") + ", stderr " + excerpt_of(files_ + ".err") + ")";
}

}  // namespace kvstore::check::api
