// Examples in the help, and suggestions for mistyped commands.
#pragma once

#include <string>

#include <CLI/CLI.hpp>

namespace kvstore::cli {

// Adds examples and notes to the help of all commands below `app`.  `path` is its name and a space,
// if any.
void add_examples(CLI::App& app, const std::string& path = "");

// Returns "; did you mean 'X'?" if `word` resembles a command or an option of `app`, or else "".
std::string suggestion_for(const CLI::App& app, const std::string& word);
// Lists the commands that were added since the last call under one heading.
void group_commands(CLI::App& app, const std::string& task);

}  // namespace kvstore::cli
