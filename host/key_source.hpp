// The sources of master keys: "file:PATH", "credential:NAME", "command:PATH ARGS" and "env:NAME".
#pragma once

#include <chrono>
#include <map>
#include <string>
#include <vector>

#include "base/status.hpp"
#include "host/config.hpp"
#include "host/secret_file.hpp"
#include "seal/cipher.hpp"

namespace kvstore::host {

// Checks only the syntax.  The error does not show the source, which may be a key by mistake.
Status check_key_sources(const EncryptionConfig& config);
// Checks that old_key is not set without key.
Status check_old_key(const Config& config);

// Loads keys, at startup and again at each reload.  Not thread-safe.
class KeySources {
 public:
  explicit KeySources(std::chrono::milliseconds command_timeout = std::chrono::seconds(10))
      : command_timeout_(command_timeout) {}

  // Returns null for an empty source.  Errors never show a key or the arguments of a command.
  //
  // An environment variable is overwritten when it is first read, and its key is kept for later
  // calls.  A command runs without a shell, and its arguments are separated by spaces.
  Result<seal::KeyPtr> load(const std::string& source);
  // Returns "NAME=KEY" and a NUL for each variable that load() has overwritten.
  std::vector<Secret> erased_variables() const;

 private:
  Result<seal::KeyPtr> from_environment(const std::string& name);

  const std::chrono::milliseconds command_timeout_;
  std::map<std::string, seal::KeyPtr> environment_;
};

}  // namespace kvstore::host
