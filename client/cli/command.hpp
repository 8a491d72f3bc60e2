// Building blocks for declaring a command and its options.  See "Extending" in client/README.md.
#pragma once

#include <chrono>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include <CLI/CLI.hpp>

#include "options.hpp"
#include "run.hpp"

namespace kvstore::cli {

using namespace std::chrono_literals;

inline constexpr const char* kProgram = "kvstore-client";
inline constexpr std::chrono::milliseconds kTtlMin = 100ms;
inline constexpr std::chrono::hours kTtlMax = 365 * 24h;
inline constexpr const char* kDurationUnitHelp = "; a number without a unit is in seconds";
inline constexpr const char* kSizeUnitHelp = "; a number without a unit is in bytes";

// Adds a command that `handler` runs.  To check combinations of options, set the callback() of the
// result.  It is called once all options are parsed.
CLI::App& add_command(CLI::App& parent, Options& options, const std::string& name, Handler handler,
                      const std::string& description);
// Adds a parent for related commands, such as "lease".
CLI::App& add_group(CLI::App& app, const std::string& name, const std::string& description);

// Unlike CLI::App::count(), this ignores the flag's variable.
bool is_typed(const CLI::App& app, const std::string& flag);

// These end parsing with a usage error.  Call them only from the parser's callbacks.
void require(bool condition, const std::string& message);
[[noreturn]] void reject(const std::string& option, const std::string& value,
                         const std::string& reason);
std::chrono::milliseconds require_duration(const std::string& option, const std::string& text,
                                           std::chrono::milliseconds min, std::chrono::hours max);
uint64_t require_size(const std::string& option, const std::string& text);
// Returns Unix milliseconds.
uint64_t require_time(const std::string& option, const std::string& text);

// Validators for CLI::Option::check().  They return the error, or "" if `text` is valid.
std::string check_whole_number(const std::string& text);
std::string check_lease_id(const std::string& text);
std::string check_lease_id_or_zero(const std::string& text);
std::string check_keyspace_name(const std::string& text);
std::string check_auth_name(const std::string& text);
// Returns a validator that rejects "" with the error "the NOUN is empty".
std::function<std::string(const std::string&)> non_empty(const std::string& noun);

// For CLI::Option::transform().  CLI11 alone would read "010" as an octal number.
std::string without_leading_zeros(const std::string& text);

// Adds a required positional argument, which the help shows without a type.
template <typename Target>
CLI::Option* add_argument(CLI::App& app, const std::string& name, Target& target,
                          const std::string& help) {
  return app.add_option(name, target, help)->required()->type_name("");
}

// Adds an unsigned option.  CLI11 alone would parse "-1" as a very large number.
template <typename Target>
CLI::Option* add_number(CLI::App& app, const std::string& name, Target& target,
                        const std::string& help) {
  return app.add_option(name, target, help)
      ->transform(without_leading_zeros)
      ->check(check_whole_number)
      ->type_name("N");
}

template <typename Target>
CLI::Option* add_size(CLI::App& app, const std::string& name, Target& target,
                      const std::string& help) {
  const auto parse = [name, &target](const std::string& text) {
    target = require_size(name, text);
  };
  return app.add_option_function<std::string>(name, parse, help + kSizeUnitHelp)->type_name("SIZE");
}

template <typename Target>
CLI::Option* add_duration(CLI::App& app, const std::string& name, Target& target,
                          std::chrono::milliseconds min, std::chrono::hours max,
                          const std::string& help) {
  const auto parse = [=, &target](const std::string& text) {
    target = require_duration(name, text, min, max);
  };
  return app.add_option_function<std::string>(name, parse, help + kDurationUnitHelp)
      ->type_name("DURATION");
}

// Adds an option that selects one of `choices` by name.  The current value is the default.
template <typename Enum>
CLI::Option* add_choice(CLI::App& app, const std::string& name, Enum& target,
                        const std::vector<std::pair<std::string, Enum>>& choices,
                        const std::string& help) {
  const auto parse = [choices, &target](const std::string& text) {
    for (const auto& [word, value] : choices) {
      if (word == text) target = value;
    }
  };
  CLI::Option* option = app.add_option_function<std::string>(name, parse, help);
  for (const auto& [word, value] : choices) {
    if (value == target) option->default_str(word);
  }
  return option->check(CLI::IsMember(choices))->type_name("NAME");
}

// Options that several commands share.
void add_consistency(CLI::App& app, Options& options);
void add_read_options(CLI::App& app, Options& options);
void check_read_options(const client::ReadOptions& read);
// Adds KEY and --prefix, for Options::range().
void add_key_or_prefix(CLI::App& app, Options& options, const std::string& prefix_help);
// For commands that change keys: requires KEY, a --prefix that is not empty, or --all.
void require_selection(const CLI::App& app, const Options& options);
// Adds PREFIX and --prefix, for Options::list.
void add_list_prefix(CLI::App& app, Options& options);
// Declares an optional "-- COMMAND...", which prepare_arguments() reads.
void add_command_line(CLI::App& app, const std::string& help);
void add_request_id(CLI::App& app, Options& options);
// Adds --set-aside and --as-keyspace to a command with --data-dir, and sets the command's callback.
// Returns --as-keyspace.
CLI::Option* add_restore_target(CLI::App& app, Options& options);
// Adds a required argument that names a user or a role.
void add_auth_name(CLI::App& app, const std::string& name, std::string& target,
                   const std::string& help);

// These are defined in the commands_*.cpp files.
void add_audit_command(CLI::App& app, Options& options);
void add_namespace_commands(CLI::App& app, Options& options);
void add_key_commands(CLI::App& app, Options& options);
void add_txn_command(CLI::App& app, Options& options);
void add_import_command(CLI::App& app, Options& options);
void add_watch_command(CLI::App& app, Options& options);
void add_export_command(CLI::App& app, Options& options);
void add_history_command(CLI::App& app, Options& options);
void add_undo_command(CLI::App& app, Options& options);
void add_elect_command(CLI::App& app, Options& options);
void add_lease_commands(CLI::App& app, Options& options);
void add_lock_command(CLI::App& app, Options& options);
void add_cluster_commands(CLI::App& app, Options& options);
void add_keyspace_commands(CLI::App& app, Options& options);  // after add_cluster_commands()
void add_recovery_commands(CLI::App& app, Options& options);  // after add_keyspace_commands()
void add_top_command(CLI::App& app, Options& options);
void add_level_commands(CLI::App& app, Options& options);
void add_snapshot_commands(CLI::App& app, Options& options);
void add_backup_commands(CLI::App& app, Options& options);
void add_backup_restore_commands(CLI::App& backup, Options& options);
void add_data_dir_commands(CLI::App& app, Options& options);
void add_mirror_commands(CLI::App& app, Options& options);
void add_auth_commands(CLI::App& app, Options& options);
void add_user_commands(CLI::App& app, Options& options);
void add_role_commands(CLI::App& app, Options& options);
void add_service_key_commands(CLI::App& app, Options& options);
void add_cert_commands(CLI::App& app, Options& options);
void add_bench_command(CLI::App& app, Options& options);

// Returns the "bash", "zsh" or "fish" completion script for everything that `app` defines.
std::string completion_script(const CLI::App& app, const std::string& shell);

}  // namespace kvstore::cli
