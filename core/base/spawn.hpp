// Starts another program, without a shell.
#pragma once

#include <cerrno>
#include <csignal>
#include <span>
#include <string>
#include <vector>

#include <fcntl.h>
#include <spawn.h>
#include <unistd.h>

namespace kvstore {

// The child has default signals, and no descriptor beyond `descriptors`.
struct Spawn {
  static constexpr int kNull = -1, kInherited = -2;

  std::vector<std::string> words;      // the program and its arguments
  std::vector<int> descriptors;        // become the child's 0, 1, 2 and so on
  std::span<char* const> variables{};  // "NAME=VALUE"; they hide those of this process
  bool searches_path = false;
  bool has_own_group = true;

  // Returns the id of the process, or -1 and sets errno.
  pid_t start() const {
    std::vector<char*> arguments, environment(variables.begin(), variables.end());
    for (const std::string& word : words) arguments.push_back(const_cast<char*>(word.c_str()));
    arguments.push_back(nullptr);
    for (char** at = environ; *at != nullptr; ++at) environment.push_back(*at);
    environment.push_back(nullptr);

    posix_spawn_file_actions_t actions;
    ::posix_spawn_file_actions_init(&actions);
    const int count = static_cast<int>(descriptors.size());
    for (int target = 0; const int source : descriptors) {
      if (source >= 0) ::posix_spawn_file_actions_adddup2(&actions, source, target);
      ++target;
    }
    // These come last, because a source may have the number of a closed standard stream.
    for (int target = 0; const int source : descriptors) {
      if (source == kNull)
        ::posix_spawn_file_actions_addopen(&actions, target, "/dev/null", O_RDWR, 0);
      ++target;
    }
    ::posix_spawn_file_actions_addclosefrom_np(&actions, count);

    posix_spawnattr_t attributes;
    ::posix_spawnattr_init(&attributes);
    sigset_t all, none;
    ::sigfillset(&all);
    ::sigemptyset(&none);
    ::posix_spawnattr_setsigdefault(&attributes, &all);
    ::posix_spawnattr_setsigmask(&attributes, &none);
    constexpr short kSignals = POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK;
    constexpr short kGroup = kSignals | POSIX_SPAWN_SETPGROUP;
    ::posix_spawnattr_setflags(&attributes, has_own_group ? kGroup : kSignals);

    pid_t pid = 0;
    const int error = (searches_path ? ::posix_spawnp : ::posix_spawn)(
        &pid, arguments[0], &actions, &attributes, arguments.data(), environment.data());
    ::posix_spawnattr_destroy(&attributes);
    ::posix_spawn_file_actions_destroy(&actions);
    errno = error;
    return error == 0 ? pid : -1;
  }
};

}  // namespace kvstore
