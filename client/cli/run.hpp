// The entry point of kvstore-client, and error reporting for its commands.
#pragma once

#include <istream>
#include <ostream>

#include "base/status.hpp"
#include "exit_code.hpp"
#include "options.hpp"

namespace kvstore::cli {

// The standard streams, which tests can replace.
struct Io {
  std::istream& in;
  std::ostream& out;
  std::ostream& err;
  bool colours = false;   // `out` is a terminal with colours enabled
  bool progress = false;  // `err` is a terminal, so progress may be shown
  bool out_is_terminal = false;
  bool in_is_terminal = false;
};

// Runs the program and returns its exit code.
int run(int argc, const char* const* argv, Io& io);

// Reports an error on `err`, and also on `out` with --format json.  Returns the exit code.
int fail(const Options& options, Io& io, const client::Error& error);
// Like fail(), for local errors such as an unreadable file.
int fail_locally(const Options& options, Io& io, const std::string& message);
client::Error local_error(std::string message);
client::Error usage_error(std::string message);
client::Error not_found_error(std::string message);
// The handler of a command that needs no server, so that all its errors are local.
template <Status (*Run)(const Options&, Io&)>
int offline(const Options& options, client::Client&, Io& io) {
  const Status status = Run(options, io);
  return status.ok() ? kExitDone : fail_locally(options, io, status.message());
}
// Call this if nothing was found.  Mentions --prefix on a terminal if KEY looks like a folder.
void suggest_prefix(const Options& options, Io& io);
// Asks on `err`, and returns true if the next line of `in` says yes.
bool confirm(const std::string& question, Io& io);
// Prints `bytes` unchanged, unless `out` is a terminal.
void print_bytes(const std::string& bytes, Io& io);
// Prints one JSON document, and returns `code`.  Reports invalid JSON as a malformed response.
int print_json_text(const Options& options, Io& io, const std::string& text, int code = kExitDone);

}  // namespace kvstore::cli
