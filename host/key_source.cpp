#include "host/key_source.hpp"

#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <iterator>
#include <sstream>
#include <thread>
#include <vector>

#include <fcntl.h>
#include <fmt/core.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include "host/config_fields.hpp"
#include "host/secret_file.hpp"

namespace kvstore::host {
namespace {

// Starts a program in its own process group, with `out` as its standard output.  Returns an errno.
int spawn_command(std::vector<std::string> words, int out, pid_t* pid) {
  std::vector<char*> arguments;
  for (std::string& word : words) arguments.push_back(word.data());
  arguments.push_back(nullptr);
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, out, STDOUT_FILENO);
  posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
  posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  sigset_t all;
  sigfillset(&all);
  posix_spawnattr_setsigdefault(&attributes, &all);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGDEF);
  const int error =
      posix_spawn(pid, arguments[0], &actions, &attributes, arguments.data(), environ);
  posix_spawnattr_destroy(&attributes);
  posix_spawn_file_actions_destroy(&actions);
  return error;
}

// Waits until the program has exited successfully.  Kills it at the time limit.
Status wait_for_command(pid_t pid, std::chrono::milliseconds timeout, const std::string& program) {
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  int status = 0;
  for (pid_t ended = 0; ended != pid; ended = ::waitpid(pid, &status, WNOHANG)) {
    if (ended < 0) {
      return {Code::kIo, fmt::format("cannot wait for {}: {}", program, std::strerror(errno))};
    }
    if (std::chrono::steady_clock::now() >= deadline) {
      ::kill(-pid, SIGKILL);
      ::waitpid(pid, nullptr, 0);
      return {Code::kTimeout, fmt::format("{} did not print a key and exit within {} ms", program,
                                          timeout.count())};
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(2));
  }
  if (WIFSIGNALED(status)) {
    return invalid(fmt::format("{} was killed by signal {}", program, WTERMSIG(status)));
  }
  if (WEXITSTATUS(status) == 0) return Status();
  return invalid(fmt::format("{} failed with exit status {}", program, WEXITSTATUS(status)));
}

// The output waits in the pipe until the program has exited.  The pipe therefore limits its size.
Result<seal::KeyPtr> from_command(const std::string& line, std::chrono::milliseconds timeout) {
  std::istringstream stream(line);
  const std::vector<std::string> words(std::istream_iterator<std::string>(stream), {});
  const std::string& program = words.front();
  int ends[2] = {-1, -1};
  pid_t pid = 0;
  const int error = ::pipe2(ends, O_CLOEXEC) == 0 ? spawn_command(words, ends[1], &pid) : errno;
  ::close(ends[1]);
  const Status status =
      error == 0 ? wait_for_command(pid, timeout, program)
                 : invalid(fmt::format("cannot run {}: {}", program, std::strerror(error)));
  // A child of the program may keep the pipe open.
  ::fcntl(ends[0], F_SETFL, O_NONBLOCK);
  char text[256];
  const ssize_t size = status.ok() ? ::read(ends[0], text, sizeof text) : 0;
  ::close(ends[0]);
  if (!status.ok()) return status;
  Result<seal::KeyPtr> key = seal::Key::parse({text, size > 0 ? static_cast<size_t>(size) : 0},
                                              "the output of " + program);
  ::explicit_bzero(text, sizeof text);
  return key;
}

Status check_key_source(const std::string& source) {
  if (source.empty()) return Status();
  for (const std::string_view kind : {"file:", "credential:", "command:", "env:"}) {
    if (!source.starts_with(kind)) continue;
    if (source.find_first_not_of(" \t\n\v\f\r", kind.size()) != source.npos) return Status();
  }
  return invalid(
      "must name the source of the key, not the key itself: use file:PATH, credential:NAME, "
      "command:PATH ARGS or env:NAME");
}

}  // namespace

Status check_key_sources(const EncryptionConfig& config) {
  Status status;
  const auto check = [&](const char* name, const std::string& source) {
    const Status one = check_key_source(source);
    if (!one.ok()) status = invalid(fmt::format("/encryption/{}: {}", name, one.message()));
  };
  check("key", config.key);
  check("old_key", config.old_key);
  check("restore_key", config.restore_key);
  return status;
}

Status check_old_key(const Config& config) {
  if (config.encryption.old_key.empty() || !config.encryption.key.empty()) return Status();
  return invalid("/encryption/old_key: is set without encryption.key; set that to the new key");
}

Result<seal::KeyPtr> KeySources::load(const std::string& source) {
  if (Status s = check_key_source(source); !s.ok()) return s;
  if (source.empty()) return seal::KeyPtr();
  const std::string rest = source.substr(source.find(':') + 1);
  if (source.starts_with("env:")) return from_environment(rest);
  if (source.starts_with("command:")) return from_command(rest, command_timeout_);
  const std::string& name = source.starts_with("file:") ? rest : source;
  const Result<Secret> text = read_secret_file(name);
  if (!text) return text.status();
  return seal::Key::parse(text->view(), name);
}

Result<seal::KeyPtr> KeySources::from_environment(const std::string& name) {
  if (const auto known = environment_.find(name); known != environment_.end()) return known->second;
  char* value = std::getenv(name.c_str());
  if (value == nullptr) return invalid(fmt::format("the environment variable {} is not set", name));
  Result<seal::KeyPtr> key = seal::Key::parse(value, "the environment variable " + name);
  // /proc/PID/environ shows this memory, which unsetenv() would not change.
  ::explicit_bzero(value, std::strlen(value));
  if (key) environment_[name] = *key;
  return key;
}

}  // namespace kvstore::host
