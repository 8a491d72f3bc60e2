#include "arguments.hpp"

#include <algorithm>

namespace kvstore::cli {
namespace {

const CLI::Option* find_option(const CLI::App& command, const std::string& flag) {
  const CLI::Option* option = command.get_option_no_throw(flag);
  const CLI::App* parent = command.get_parent();
  return option != nullptr || parent == nullptr ? option : find_option(*parent, flag);
}

bool takes_value(const CLI::App& command, const std::string& flag) {
  const CLI::Option* option = find_option(command, flag);
  return option != nullptr && option->get_items_expected_max() > 0;
}

const CLI::App* find_command(const CLI::App& parent, const std::string& name) {
  const auto named = parent.get_subcommands([&](const CLI::App* c) { return c->check_name(name); });
  return named.empty() ? nullptr : named.front();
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
      if (find_option(*command, word->substr(0, word->find('='))) == nullptr) break;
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
  bool has_prefix = false;
  for (; word != end && *word != "--"; ++word) {
    const auto next = word + 1;
    has_prefix = has_prefix || word->starts_with("--prefix");
    const bool is_bare_prefix = *word == "--prefix" && (next == end || next->starts_with("--"));
    if (is_bare_prefix && key != end && has("KEY")) {
      std::rotate(key, word, next);
    } else if (word->starts_with('-')) {
      if (next != end && takes_value(*command, *word)) ++word;
    } else if (command == &app) {
      command = find_command(app, *word);
      if (command == nullptr) return {};
    } else if (key == end) {
      key = word;
    }
  }
  // In "watch -- -a", the word after the dashes is the key.
  if (word == end || !has("COMMAND") || (key == end && !has_prefix)) return {};
  std::vector<std::string> command_line(word + 1, end);
  arguments->erase(word, end);
  return command_line;
}

}  // namespace kvstore::cli
