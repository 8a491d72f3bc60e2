// Reads tokens and passwords.  No secret is a command-line argument.
#pragma once

#include <string>

#include <kvstore/client/result.hpp>

#include "run.hpp"

namespace kvstore::cli {

// Sets Options::security from the flags, the environment and the terminal.  Commands that need no
// server are left alone.  Returns the error, if any.
std::optional<client::Error> load_credentials(Options* options, Io& io);

// Returns the secret in a file, or in standard input if `path` is "-".
client::Result<std::string> read_secret(const std::string& path, Io& io);

// Asks on the terminal, without echo.  Without a terminal, fails with `remedy` in the message.
client::Result<std::string> prompt_secret(const std::string& prompt, const std::string& remedy);

}  // namespace kvstore::cli
