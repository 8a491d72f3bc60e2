// The rules for the values of flags that all programs share, where CLI11 would guess.
#pragma once

#include <string>
#include <vector>

#include <CLI/CLI.hpp>

namespace kvstore::host {

// Finds a flag of `command`, or of a command above it.
const CLI::Option* find_flag(const CLI::App& command, const std::string& flag);
const CLI::App* find_command(const CLI::App& parent, const std::string& name);

// Prepares `arguments`, which exclude the program's name, for `app`.  An unset shell variable must
// not make a flag swallow the next word, so "--flag=" gets an empty value.  Throws CLI::ParseError
// if another flag stands in the place of a value, or if a switch is turned both on and off.
void check_flag_values(const CLI::App& app, std::vector<std::string>* arguments);

}  // namespace kvstore::host
