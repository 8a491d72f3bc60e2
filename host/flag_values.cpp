#include "host/flag_values.hpp"

#include <map>

namespace kvstore::host {
namespace {

std::string name_in(const std::string& word) {
  return word.substr(0, word.find('='));
}

}  // namespace

const CLI::Option* find_flag(const CLI::App& command, const std::string& flag) {
  const CLI::Option* option = command.get_option_no_throw(flag);
  const CLI::App* parent = command.get_parent();
  return option != nullptr || parent == nullptr ? option : find_flag(*parent, flag);
}

const CLI::App* find_command(const CLI::App& parent, const std::string& name) {
  const auto named = parent.get_subcommands([&](const CLI::App* c) { return c->check_name(name); });
  return named.empty() ? nullptr : named.front();
}

void check_flag_values(const CLI::App& app, std::vector<std::string>* arguments) {
  const CLI::App* command = &app;
  const auto flag_in = [&](const std::string& word) {
    return word.starts_with("--") ? find_flag(*command, name_in(word)) : nullptr;
  };
  std::map<const CLI::Option*, bool> switches;
  for (auto word = arguments->begin(); word != arguments->end() && *word != "--"; ++word) {
    const CLI::Option* flag = flag_in(*word);
    const std::string name = name_in(*word);
    if (flag == nullptr) {
      if (const CLI::App* below = find_command(*command, *word)) command = below;
    } else if (flag->get_items_expected_max() == 0) {
      const bool is_on = *word != name + "=false" && *word != name + "=0";
      if (switches.emplace(flag, is_on).first->second != is_on)
        throw CLI::ValidationError(name + " is turned both on and off");
    } else if (*word == name + '=') {
      *word = name;
      word = arguments->insert(word + 1, "");
    } else if (*word == name && word + 1 != arguments->end() && flag_in(*++word) != nullptr) {
      throw CLI::ValidationError(name + " has no value. If " + name_in(*word) +
                                 " is the value, join them with '='");
    }
  }
}

}  // namespace kvstore::host
