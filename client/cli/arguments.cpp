#include "arguments.hpp"

#include <algorithm>

namespace kvstore::cli {
namespace {

bool takes_value(const CLI::App& command, const std::string& flag) {
  const CLI::Option* option = command.get_option_no_throw(flag);
  if (option != nullptr) return option->get_items_expected_max() > 0;
  return command.get_parent() != nullptr && takes_value(*command.get_parent(), flag);
}

}  // namespace

std::vector<std::string> prepare_arguments(const CLI::App& app,
                                           std::vector<std::string>* arguments) {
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
      const auto named =
          app.get_subcommands([&](const CLI::App* c) { return c->check_name(*word); });
      if (named.empty()) return {};
      command = named.front();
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
