// Applies a changed configuration to a running node.
#pragma once

#include <utility>

#include "host/command_line.hpp"
#include "host/key_source.hpp"
#include "host/log_output.hpp"
#include "runtime/server.hpp"

namespace kvstore::host {

class Reloader {
 public:
  // The node has started with `config`.
  Reloader(const Config& config, LogOutput* log, KeySources* key_sources)
      : started_(config), applied_(config), log_(log), key_sources_(key_sources) {}

  // Applies the keys that need no restart.  Logs one line that begins with `cause`, and names every
  // changed key.
  void reload(const char* cause, const Result<CommandLine>& line, node::runtime::Server* server);

 private:
  const Config started_;
  Config applied_;  // at the last reload
  LogOutput* const log_;
  KeySources* const key_sources_;
};

}  // namespace kvstore::host
