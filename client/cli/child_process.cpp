#include "child_process.hpp"

#include <algorithm>
#include <cerrno>

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

namespace kvstore::cli {
namespace {

// Returns a null-terminated array, as exec expects.
std::vector<char*> pointers_to(const std::vector<std::string>& texts) {
  std::vector<char*> out;
  for (const std::string& text : texts) out.push_back(const_cast<char*>(text.c_str()));
  out.push_back(nullptr);
  return out;
}

// Returns this process's environment, with `variables` added or overridden.
std::vector<std::string> environment_with(std::vector<std::string> variables) {
  const size_t own = variables.size();
  for (char** variable = environ; *variable != nullptr; ++variable) {
    const std::string text = *variable;
    const std::string name = text.substr(0, text.find('=') + 1);
    const bool is_replaced =
        std::any_of(variables.begin(), variables.begin() + static_cast<std::ptrdiff_t>(own),
                    [&](const std::string& v) { return v.compare(0, name.size(), name) == 0; });
    if (!is_replaced) variables.push_back(text);
  }
  return variables;
}

bool is_in_foreground() {
  return ::isatty(STDIN_FILENO) != 0 && ::tcgetpgrp(STDIN_FILENO) == ::getpgrp();
}

}  // namespace

int start_failure_code(int error) {
  return error == ENOENT ? 127 : 126;
}

int ChildProcess::start(const std::vector<std::string>& command,
                        const std::vector<std::string>& variables, const sigset_t& mask,
                        int input) {
  const std::vector<std::string> all_variables = environment_with(variables);
  const std::vector<char*> arguments = pointers_to(command);
  const std::vector<char*> environment = pointers_to(all_variables);
  has_own_group_ = !is_in_foreground();
  // Adopt orphaned descendants, so that their exit raises SIGCHLD here.
  ::prctl(PR_SET_CHILD_SUBREAPER, 1);
  // If SIGCHLD was inherited as ignored, the child's exit status would be discarded.
  ::signal(SIGCHLD, SIG_DFL);
  int report[2];  // closed by a successful exec
  if (::pipe2(report, O_CLOEXEC) != 0) return errno;
  const pid_t parent = ::getpid();
  const pid_t pid = ::fork();
  if (pid == 0) {
    // Other threads exist: only async-signal-safe calls from here on.
    if (has_own_group_) ::setpgid(0, 0);
    ::prctl(PR_SET_PDEATHSIG, SIGTERM);
    ::sigprocmask(SIG_SETMASK, &mask, nullptr);
    if (input >= 0) ::dup2(input, STDIN_FILENO);
    errno = ESRCH;
    if (::getppid() == parent) ::execvpe(arguments[0], arguments.data(), environment.data());
    const int error = errno;
    static_cast<void>(!::write(report[1], &error, sizeof error));
    ::_exit(127);
  }
  int error = pid < 0 ? errno : 0;
  ::close(report[1]);
  if (pid > 0 && ::read(report[0], &error, sizeof error) > 0) ::waitpid(pid, nullptr, 0);
  ::close(report[0]);
  if (error == 0) pid_ = pid;
  return error;
}

bool ChildProcess::is_running() const {
  siginfo_t info{};
  return pid_ > 0 && ::waitid(has_own_group_ ? P_PGID : P_PID, static_cast<id_t>(pid_), &info,
                              WEXITED | WNOHANG | WNOWAIT) == 0;
}

void ChildProcess::send(int signal) const {
  ::kill(has_own_group_ ? -pid_ : pid_, signal);
}

void ChildProcess::forward(const siginfo_t& signal) const {
  const bool from_terminal = signal.si_code == SI_KERNEL;
  if (has_own_group_ || !from_terminal) send(signal.si_signo);
}

std::optional<int> ChildProcess::reap() {
  std::optional<int> code;
  int status = 0;
  for (pid_t pid; (pid = ::waitpid(-1, &status, WNOHANG)) > 0;) {
    if (pid == pid_) code = WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
  }
  return code;
}

int ChildProcess::wait() {
  while (true) {
    siginfo_t info{};
    ::waitid(P_ALL, 0, &info, WEXITED | WNOWAIT);
    if (const auto code = reap()) return *code;
  }
}

}  // namespace kvstore::cli
