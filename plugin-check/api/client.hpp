// Runs the user's client commands, which speak the plugin's protocol.
#pragma once

#include <cstdint>
#include <string>

#include <sys/types.h>

#include "kit/kit.hpp"

namespace kvstore::check::api {

enum Command : uint32_t { kPut = 1, kGet = 2, kWatch = 4 };

// Skips the case unless these commands were given.
void require_commands(const Context& context, uint32_t commands);

// One running command, in a process group of its own.  The group is killed by the destructor, and
// also if this process exits.
class Client {
 public:
  Client(const Context& context, Command command, const std::string& address,
         const std::string& key, const std::string& value = "");
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;
  ~Client();

  bool has_ended() const { return exit_status() >= 0; }
  // Waits for the command to end, and returns whether the client was told of success.
  bool succeeded() const;
  void expect_success() const;
  // Returns the command's stdout so far.
  std::string output() const;
  bool printed(const std::string& text) const { return output().find(text) != std::string::npos; }
  // Stops the client's processes, so that they no longer read from the network.
  void pause() const;
  // For messages: "--get-command exited with status 1 (stdout "", stderr "refused")".
  std::string describe() const;

 private:
  int exit_status() const;  // -1 while it runs

  const Command command_;
  const std::string files_;  // the path of the output files, without the extension
  pid_t pid_ = 0;
  int guard_fd_ = -1;  // closing it kills the group
};

}  // namespace kvstore::check::api
