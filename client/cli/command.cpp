#include "command.hpp"

#include <filesystem>

#include <kvstore/sdk/text/duration.hpp>
#include <kvstore/sdk/text/keyspace_name.hpp>
#include <kvstore/sdk/text/size.hpp>

#include <fmt/format.h>

#include "common/process.hpp"
#include "data_dir/layout.hpp"
#include "display.hpp"
#include "time_text.hpp"
#include "wire/snapshot_file.hpp"

namespace kvstore::cli {
namespace {

// CLI11 reads the variables of all commands.  Commands share the members of Options, so another
// command's variable would override a flag of the chosen one.
void forget_other_variables(CLI::App& app, const CLI::App* chosen) {
  for (CLI::App* command : app.get_subcommands({})) {
    if (command == chosen) continue;
    for (CLI::Option* option : command->get_options()) option->envname("");
    forget_other_variables(*command, chosen);
  }
}

}  // namespace

CLI::App& add_command(CLI::App& parent, Options& options, const std::string& name, Handler handler,
                      const std::string& description) {
  CLI::App* command = parent.add_subcommand(name, description);
  command->fallthrough();  // global options may follow the command
  command->preparse_callback([&options, handler, command](size_t) {
    options.handler = handler;
    CLI::App* root = command;
    while (root->get_parent() != nullptr) root = root->get_parent();
    forget_other_variables(*root, command);
  });
  return *command;
}

CLI::App& add_group(CLI::App& app, const std::string& name, const std::string& description) {
  return *app.add_subcommand(name, description)->fallthrough()->require_subcommand(1);
}

bool is_typed(const CLI::App& app, const std::string& flag) {
  return std::ranges::count(app.parse_order(), app.get_option(flag)) != 0;
}

void require(bool condition, const std::string& message) {
  if (!condition) throw CLI::ValidationError(message);
}

void reject(const std::string& option, const std::string& value, const std::string& reason) {
  throw CLI::ValidationError(option, "'" + value + "' " + reason);
}

std::chrono::milliseconds require_duration(const std::string& option, const std::string& text,
                                           std::chrono::milliseconds min, std::chrono::hours max) {
  if (const auto duration = parse_duration(text, min, max)) return *duration;
  reject(option, text,
         fmt::format("is not a duration from {}ms to {}h, such as {}{}", min.count(), max.count(),
                     min <= 500ms ? "500ms or 2s" : "30s or 12h",
                     sdk::has_unit(text) ? sdk::duration_hint(text) : kDurationUnitHelp));
}

uint64_t require_time(const std::string& option, const std::string& text) {
  if (const auto ms = parse_time_ms(text, tools::unix_time_ms())) return *ms;
  reject(option, text,
         "is not a time: use a value such as 2026-03-01, 2026-03-01T12:30:00+01:00 (UTC if there "
         "is no zone), or an age such as 2h");
}

uint64_t require_size(const std::string& option, const std::string& text) {
  if (const auto bytes = sdk::parse_size_bytes(text)) return *bytes;
  reject(option, text, "is not a size such as 4096, 64MiB or 1GB" + sdk::size_hint(text));
}

std::string without_leading_zeros(const std::string& text) {
  const auto number = sdk::parse_number<uint64_t>(text);
  return number ? std::to_string(*number) : text;
}

std::string check_whole_number(const std::string& text) {
  const bool digits = !text.empty() && text.find_first_not_of("0123456789") == std::string::npos;
  if (!digits) return "'" + text + "' is not a whole number";
  return sdk::parse_number<uint64_t>(text) ? "" : "'" + text + "' is too large";
}

std::string check_lease_id(const std::string& text) {
  if (std::string problem = check_whole_number(text); !problem.empty()) return problem;
  constexpr uint64_t kMax = (uint64_t{1} << 63) - 1;
  const bool in_range = text.size() <= 19 && std::stoull(text) >= 1 && std::stoull(text) <= kMax;
  return in_range ? "" : "'" + text + "' is not in 1.." + std::to_string(kMax);
}

std::string check_lease_id_or_zero(const std::string& text) {
  return text == "0" ? "" : check_lease_id(text);
}

std::function<std::string(const std::string&)> non_empty(const std::string& noun) {
  return
      [noun](const std::string& text) { return text.empty() ? "the " + noun + " is empty" : ""; };
}

std::string check_keyspace_name(const std::string& text) {
  if (sdk::is_keyspace_name(text)) return "";
  return "'" + escape(text) + "' is not the name of a keyspace: " + sdk::kKeyspaceNameRule;
}

// The messages omit the text, because it may be "NAME:PASSWORD" as in other programs.
std::string check_auth_name(const std::string& text) {
  if (text.empty()) return "the name is empty";
  if (text.find(':') == std::string::npos) return "";
  return "a name cannot contain ':', and a password cannot be an argument";
}

void add_auth_name(CLI::App& app, const std::string& name, std::string& target,
                   const std::string& help) {
  add_argument(app, name, target, help)->check(check_auth_name);
}

CLI::Option* add_restore_target(CLI::App& app, Options& options) {
  app.callback([&options] {
    if (options.as_keyspace.empty()) return;
    require(options.as_keyspace != "default",
            "only a new cluster can restore the keyspace 'default'");
    const std::filesystem::path dir = options.data_dir;
    std::error_code error;
    const bool has_node = exists(dir / layout::kIdentity, error);
    require(has_node, "--as-keyspace needs the data directory of a member, but " +
                          escape(options.data_dir) +
                          (error ? ": " + error.message() : " has no node.json"));
    options.data_dir = dir / layout::kRestores / options.as_keyspace;
  });
  app.add_flag("--set-aside", options.restore.sets_aside,
               "Accept the directory of a stopped node, and move its content to DIR/old-data-N");
  return app
      .add_option("--as-keyspace", options.as_keyspace,
                  "Prepare a new keyspace instead; --data-dir is then that of a running member")
      ->excludes("--set-aside")
      ->check(check_keyspace_name)
      ->type_name("NAME");
}

void add_consistency(CLI::App& app, Options& options) {
  using enum client::Consistency;
  add_choice(app, "--consistency", options.read.consistency,
             {{"linearizable", kLinearizable}, {"lease", kLease}, {"stale", kStale}},
             "Read consistency: linearizable sees every acknowledged write; lease does too if "
             "clock drift is bounded; stale sees the contacted node's local state")
      ->type_name("LEVEL");
}

void add_read_options(CLI::App& app, Options& options) {
  add_consistency(app, options);
  add_duration(app, "--max-staleness", options.read.max_staleness, 1ms, 1h,
               "With --consistency stale: fail if the data may be older than this, 1ms to 1h "
               "(default: no limit)");
  add_number(app, "--min-revision", options.read.min_revision,
             "Wait until the node has applied this revision; 0: any")
      ->capture_default_str();
  add_number(app, "--revision", options.read.revision, "Read at this revision; 0: the latest")
      ->capture_default_str();
}

void check_read_options(const client::ReadOptions& read) {
  require(!read.max_staleness || read.consistency == client::Consistency::kStale,
          "--max-staleness needs --consistency stale");
}

void add_key_or_prefix(CLI::App& app, Options& options, const std::string& prefix_help) {
  // An unset shell variable must not select all keys.
  CLI::Option* key =
      app.add_option("KEY", options.key, "The key")->check(non_empty("key"))->type_name("");
  app.add_option("--prefix", options.prefix, prefix_help)->excludes(key);
}

void require_selection(const CLI::App& app, const Options& options) {
  require(app.count("KEY") + app.count("--prefix") + options.all == 1,
          "exactly one of KEY, --prefix and --all is required");
  require(app.count("--prefix") == 0 || !options.prefix.empty(),
          "--prefix is empty; use --all to " + app.get_name() + " every key");
}

void add_list_prefix(CLI::App& app, Options& options) {
  CLI::Option* prefix =
      app.add_option("PREFIX", options.list.prefix, "Only keys with this prefix")->type_name("");
  app.add_option("--prefix", options.list.prefix, "The same as PREFIX")->excludes(prefix);
}

void add_command_line(CLI::App& app, const std::string& help) {
  const auto refuse = [](const std::vector<std::string>& words) {
    require(false, "unexpected argument '" + escape(words.front()) +
                       "': put the command last, after the name and --");
  };
  app.add_option_function<std::vector<std::string>>("COMMAND", refuse, help)->type_name("");
}

void add_request_id(CLI::App& app, Options& options) {
  CLI::Option* id = app.add_option("--request-id", options.request.id,
                                   "Execute the write only once, even if it is resent with this "
                                   "id; 1 to 128 visible ASCII characters (default: random)")
                        ->type_name("ID");
  add_number(app, "--request-revision", options.request.revision,
             "When retrying a write: the revision that was reported with its request id")
      ->needs(id);
  app.add_flag_callback(
         "--no-request-id", [&options] { options.request_ids = false; },
         "Send no request id, and do not retry a write whose response is lost")
      ->excludes(id);
}

}  // namespace kvstore::cli
