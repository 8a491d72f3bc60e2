#include "arguments.hpp"

#include <algorithm>

#include "host/flag_values.hpp"

namespace kvstore::cli {
namespace {

using host::find_command;
using host::find_flag;

bool takes_value(const CLI::App& command, const std::string& flag) {
  const CLI::Option* option = find_flag(command, flag);
  return option != nullptr && option->get_items_expected_max() > 0;
}

// Replaces "help" in the place of a command with --help.  Before an unknown command, it only
// removes it, so that the parser reports that command.
void replace_help(const CLI::App& app, std::vector<std::string>* arguments) {
  const CLI::App* command = &app;
  const auto end = arguments->end();
  auto help = end;
  for (auto word = arguments->begin(); word != end && command != nullptr; ++word) {
    if (command->get_subcommands({}).empty()) break;
    if (word->starts_with('-')) {
      // The next word may be the value of an unknown option.
      if (find_flag(*command, word->substr(0, word->find('='))) == nullptr) break;
      if (word + 1 != end && takes_value(*command, *word)) ++word;
    } else if (*word == "help") {
      help = word;
      *help = "--help";
    } else {
      command = find_command(*command, *word);
    }
  }
  if (help != end && command == nullptr) arguments->erase(help);
}

}  // namespace

std::vector<std::string> prepare_arguments(const CLI::App& app,
                                           std::vector<std::string>* arguments) {
  replace_help(app, arguments);
  const CLI::App* command = &app;
  const auto has = [&](const char* name) { return command->get_option_no_throw(name) != nullptr; };
  const auto end = arguments->end();
  auto word = arguments->begin(), key = end;
  bool has_prefix = false, has_command = false;
  for (; word != end && *word != "--"; ++word) {
    const auto next = word + 1;
    has_prefix = has_prefix || word->starts_with("--prefix");
    const bool is_bare_prefix = *word == "--prefix" && (next == end || next->starts_with("--"));
    if (is_bare_prefix && key != end && (has("KEY") || has("PREFIX"))) {
      std::rotate(key, word, next);
    } else if (word->starts_with('-')) {
      // In "lock KEY deploy --timeout 1m", the flag may be meant for either program.
      if (has_command)
        throw CLI::ValidationError("put -- before the command, because it has flags");
      if (next != end && takes_value(*command, *word)) ++word;
    } else if (command == &app) {
      command = find_command(app, *word);
      if (command == nullptr) return {};
    } else if (key == end) {
      key = word;
    } else {
      has_command = command->get_name() == "lock";
    }
  }
  // In "watch -- -a", the word after the dashes is the key.
  if (word == end || !has("COMMAND") || (key == end && !has_prefix)) return {};
  std::vector<std::string> command_line(word + 1, end);
  arguments->erase(word, end);
  return command_line;
}

}  // namespace kvstore::cli
