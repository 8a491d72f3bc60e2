#include "runner/pool.hpp"

#include <chrono>
#include <csignal>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <list>
#include <sstream>
#include <utility>

#include <execinfo.h>
#include <fcntl.h>
#include <malloc.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

namespace kvstore::check {
namespace {

namespace fs = std::filesystem;
using Clock = std::chrono::steady_clock;

constexpr std::streamoff kOutputBytesMax = 6000;
// The time that a worker gets to print its stack after the time limit.
constexpr std::chrono::seconds kStackTime{2};

[[noreturn]] void throw_errno(const std::string& what) {
  throw std::runtime_error(what + ": " + std::strerror(errno));
}

// The signals that the runner waits for.  They stay blocked, so that it can always clean up.
sigset_t awaited_signals() {
  sigset_t set;
  sigemptyset(&set);
  for (int signal : {SIGCHLD, SIGINT, SIGTERM, SIGQUIT, SIGPIPE}) sigaddset(&set, signal);
  struct sigaction hangup = {};
  ::sigaction(SIGHUP, nullptr, &hangup);
  if (hangup.sa_handler != SIG_IGN) sigaddset(&set, SIGHUP);  // nohup ignores it
  return set;
}

// ---- in the worker

void print_stack(int signal) {
  void* frames[20];
  constexpr std::string_view kTitle = "stack (addr2line -Cfe FILE OFFSET names a function):\n";
  if (::write(STDERR_FILENO, kTitle.data(), kTitle.size()) > 0) {
    const int count = ::backtrace(frames, std::size(frames));
    if (count > 2) ::backtrace_symbols_fd(frames + 2, count - 2, STDERR_FILENO);
  }
  ::raise(signal);
}

void print_stack_on_crash() {
  if (kSanitizerOverhead > 1) return;  // a sanitizer prints a better one
  void* frame = nullptr;
  ::backtrace(&frame, 1);  // the first call loads a library, which a signal handler must not do
  struct sigaction action = {};
  action.sa_handler = print_stack;
  action.sa_flags = static_cast<int>(SA_RESETHAND | SA_NODEFER);
  for (int signal : {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT}) {
    ::sigaction(signal, &action, nullptr);
  }
}

// Makes this process and its children end with the runner, even if that is killed.
void end_with(pid_t runner) {
  ::setpgid(0, 0);
  std::signal(SIGRTMAX, [](int) { ::kill(0, SIGKILL); });
  ::prctl(PR_SET_PDEATHSIG, SIGRTMAX);
  if (::getppid() != runner) std::_Exit(kExitFailed);
}

void redirect(int fd, const std::string& path, int flags) {
  const int file = ::open(path.c_str(), flags, 0644);
  if (file < 0 || ::dup2(file, fd) < 0) std::_Exit(kExitNotChecked);
  if (file != fd) ::close(file);
}

[[noreturn]] void be_worker(const Arguments& a, const Case& c, const std::string& dir) noexcept {
  const sigset_t awaited = awaited_signals();
  ::sigprocmask(SIG_UNBLOCK, &awaited, nullptr);
  redirect(STDIN_FILENO, "/dev/null", O_RDONLY);
  redirect(STDOUT_FILENO, dir + ".stdout", O_WRONLY | O_CREAT | O_APPEND);
  redirect(STDERR_FILENO, dir + ".stderr", O_WRONLY | O_CREAT | O_APPEND);
  print_stack_on_crash();
  // Overwriting freed memory exposes a plugin that keeps borrowed arguments.
  if (c.level != kPerf) ::mallopt(M_PERTURB, 0xA5);
  const bool passed = work(a, dir, c.run, [&](const Json& event) {
    std::ofstream(dir + ".events", std::ios::app)
        << event.dump(-1, ' ', false, Json::error_handler_t::replace) << '\n';
  });
  if (passed && c.run != nullptr) std::exit(0);  // runs static destructors and the leak check
  std::fflush(nullptr);
  std::_Exit(0);
}

// ---- in the runner

std::string end_of_file(const std::string& path) {
  std::ifstream in(path, std::ios::binary | std::ios::ate);
  const std::streamoff size = in.tellg();
  in.seekg(std::max<std::streamoff>(0, size - kOutputBytesMax));
  const std::string text(std::istreambuf_iterator<char>(in), {});
  return size > kOutputBytesMax ? "..." + text : text;
}

// Removes the frames of this program from the stack that print_stack() wrote.
std::string without_own_frames(const std::string& output, const std::string& program) {
  std::istringstream lines(output);
  std::string kept;
  for (std::string line; std::getline(lines, line);) {
    if (!line.starts_with(program + "(")) kept += line + "\n";
  }
  return kept;
}

Json merged_events(const std::string& path) {
  Json all = Json::object();
  std::ifstream in(path);
  for (std::string line; std::getline(in, line);) {
    const Json event = Json::parse(line, nullptr, /*allow_exceptions=*/false);
    if (event.is_object()) all.update(event);
  }
  return all;
}

// A running worker.  It leads a process group, which the destructor kills.
class Worker {
 public:
  Worker(const Arguments& a, const Case& c, std::string dir)
      : a_(a), case_(c), dir_(std::move(dir)) {
    fs::create_directory(dir_);
    std::fflush(nullptr);
    const pid_t runner = ::getpid();
    pid_ = ::fork();
    if (pid_ < 0) throw_errno("cannot start a process");
    if (pid_ == 0) {
      end_with(runner);
      be_worker(a, c, dir_);
    }
    ::setpgid(pid_, pid_);
  }
  Worker(const Worker&) = delete;
  Worker& operator=(const Worker&) = delete;

  ~Worker() {
    ::kill(-pid_, SIGKILL);
    while (::waitpid(-pid_, nullptr, 0) > 0) continue;
    std::error_code ignored;
    fs::remove(dir_ + ".events", ignored);
    if (a_.keep_dirs) return;
    for (const char* suffix : {"", ".stdout", ".stderr"}) fs::remove_all(dir_ + suffix, ignored);
  }

  const Case& its_case() const { return case_; }

  // Returns true if the process has ended.  Enforces the time limit.
  bool poll() {
    // The process stays a zombie, so that no other one can get the id of its group.
    ::waitid(P_PID, static_cast<id_t>(pid_), &end_, WEXITED | WNOHANG | WNOWAIT);
    if (end_.si_pid != 0) return true;
    const auto late = Clock::now() - start_ - std::chrono::seconds(a_.timeout_s);
    if (late > kStackTime) ::kill(pid_, SIGKILL);
    if (late.count() > 0 && !std::exchange(timed_out_, true)) ::tgkill(pid_, pid_, SIGABRT);
    return false;
  }

  Outcome outcome() const {
    const Json events = merged_events(dir_ + ".events");
    Outcome o;
    o.seconds = std::chrono::duration<double>(Clock::now() - start_).count();
    o.result = events.value("result", "");
    o.message = events.value("message", "");
    o.figures = events.value("figures", Json::array());
    o.plugin = events.value("plugin", Json());
    o.output = without_own_frames(end_of_file(dir_ + ".stderr"), a_.program);
    if (o.result == "fail") return o;
    std::string problem = abnormal_end(!o.result.empty());
    if (!problem.empty()) problem += " " + events.value("phase", "before the plugin was loaded");
    const std::string printed = end_of_file(dir_ + ".stdout");
    if (problem.empty() && !printed.empty() && case_.run != nullptr) {
      problem = "the plugin wrote " + show(printed) + " to stdout; use kvs_host.log instead";
    }
    if (problem.empty()) return o;
    o.result = "fail";
    o.message = problem;
    return o;
  }

 private:
  std::string abnormal_end(bool has_result) const {
    if (timed_out_) return "the time limit of " + show(a_.timeout_s) + " s (--timeout) expired";
    if (end_.si_code != CLD_EXITED) {
      return "the process crashed with signal " + show(end_.si_status) + " (" +
             ::strsignal(end_.si_status) + ")";
    }
    if (has_result && end_.si_status == 0) return "";
    return "exit(" + show(end_.si_status) + ") was called";
  }

  const Arguments& a_;
  const Case& case_;
  const std::string dir_;
  const Clock::time_point start_ = Clock::now();
  pid_t pid_ = 0;
  siginfo_t end_ = {};
  bool timed_out_ = false;
};

}  // namespace

Scratch::Scratch(const std::string& parent, bool keep)
    : path_(fs::absolute(parent) / "kvstore-plugin-check-XXXXXX"), keep_(keep) {
  if (::mkdtemp(path_.data()) == nullptr) {
    throw std::runtime_error("cannot create a directory in " + parent + ": " +
                             std::strerror(errno) + "; name a writable one with --dir");
  }
  path_ = fs::canonical(path_);
}

Scratch::~Scratch() {
  std::error_code ignored;
  if (!keep_) fs::remove_all(path_, ignored);
}

void run_cases(const Arguments& a, const std::string& root, const std::vector<Case>& cases,
               unsigned jobs, const std::function<void(const Case&, const Outcome&)>& on_end) {
  const sigset_t awaited = awaited_signals();
  ::sigprocmask(SIG_BLOCK, &awaited, nullptr);
  std::signal(SIGCHLD, SIG_DFL);       // if it is ignored, exit statuses are lost
  ::prctl(PR_SET_CHILD_SUBREAPER, 1);  // lets ~Worker wait for the children of a worker
  std::list<Worker> running;
  for (auto next = cases.begin(); next != cases.end() || !running.empty();) {
    for (; next != cases.end() && running.size() < jobs; ++next) {
      running.emplace_back(a, *next, root + "/" + next->name);
    }
    const timespec tick = {0, 100'000'000};
    const int signal = ::sigtimedwait(&awaited, nullptr, &tick);
    if (signal > 0 && signal != SIGCHLD) throw Interrupted{signal};
    running.remove_if([&](Worker& worker) {
      if (!worker.poll()) return false;
      on_end(worker.its_case(), worker.outcome());
      return true;
    });
  }
}

}  // namespace kvstore::check
